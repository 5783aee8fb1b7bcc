import { type Mutant, mutant } from "./mutant.ts";

const inClient = (name: string, file: string, from: string, to: string, test: string): Mutant =>
  mutant(name, `epoxy-client/src/${file}.ts`, from, to, `client/hedging: ${test}`);

/** spec/CLIENT.md. */
export const clientHedging: readonly Mutant[] = [
  inClient(
    "a client hedges writes by default",
    "transport/hedging",
    'hedge === "write" || ',
    "",
    "by default",
  ),
  inClient(
    "a client hedges before it knows its cluster",
    "transport/hedging",
    "!cluster.isKnown()",
    "false",
    "only the requests",
  ),
  inClient(
    "a client hedges without a budget",
    "transport/hedging",
    "tokens >= 1",
    "true",
    "CLIENT 3",
  ),
  inClient(
    "a client hedges to an endpoint that sheds load",
    "transport/hedging",
    " && !hedging.isShedding(other)",
    "",
    "CLIENT 4",
  ),
  inClient(
    "a refusal ends a call beside its hedge",
    "transport/hedged-attempt",
    "running.length > 0",
    "false",
    "does not end",
  ),
  inClient(
    "a call forgets the unknown outcome of its hedge",
    "transport/transport",
    "unknown ??= unknownOutcomeOf(transport, what, hedgeError)",
    "void 0",
    "does not end",
  ),
  inClient(
    "a reused idempotency key decides no hedged call",
    "transport/hedged-attempt",
    '"idempotencyKeyReused"',
    '""',
    "by consensus",
  ),
  inClient(
    "a losing attempt keeps a shared connection open",
    "transport/multiplexed",
    "queueMicrotask(abortIfUnused)",
    "void 0",
    "CLIENT 6",
  ),
  inClient(
    "a hedged read moves the client",
    "transport/hedged-attempt",
    'kind === "write"',
    "true",
    "by default",
  ),
  inClient(
    "local reads do not follow a hedged write",
    "transport/hedged-attempt",
    'kind === "write"',
    "false",
    "CLIENT 7 and 8",
  ),
  inClient(
    "a watch stays behind when its lists move",
    "watch/watch",
    "hasGap && ",
    "false && ",
    "miss no change",
  ),
  mutant(
    "a cache loads pages that are older than its watch",
    "epoxy-client/src/watch/cache-pages.ts",
    "Math.min(sinceGapMs, maxAgeMsMax)",
    "maxAgeMsMax",
    "client/balancer: CLIENT 9a",
  ),
  mutant(
    "a cache loads pages that are older than a change that it has dropped",
    "epoxy-client/src/watch/cache.ts",
    "keys = null;\n        gapMs",
    'keys = null;\n        if (event.event === "gap") gapMs',
    "client/balancer: between its gap",
  ),
  mutant(
    "a hedge to the only endpoint takes an idle connection",
    "epoxy-client/src/transport/undici-agent.ts",
    "needsNewConnection === true",
    "false",
    "client/dead-connection: all idle connections",
  ),
  mutant(
    "the command's hedge to its only endpoint takes an idle connection",
    "cli/http-agent.ts",
    "needsNewConnection !== true",
    "true",
    "client/dead-connection: all idle connections",
  ),
  mutant(
    "the command counts a request as sent before the TLS handshake has ended",
    "cli/http-agent.ts",
    '"secureConnect"',
    '"connect"',
    "cli/http-agent: the TLS handshake fails",
  ),
  mutant(
    "a client repeats a membership change on a new connection",
    "epoxy-client/src/transport/hedging.ts",
    "isRepeatable && ",
    "",
    "client/dead-connection: gets no copy",
  ),
  mutant(
    "a client trusts the refusal of a request that a browser may have resent",
    "epoxy-client/src/transport/transport.ts",
    "transport.agent.mayResend === true",
    "false",
    "client/resent: CLIENT 20",
  ),
];

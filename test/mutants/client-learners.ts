import { type Mutant, mutant } from "./mutant.ts";

const inClient = (name: string, file: string, from: string, to: string, test: string): Mutant =>
  mutant(name, `epoxy-client/src/transport/${file}.ts`, from, to, `client/learners: ${test}`);

/** spec/CLIENT.md steps 12 to 17, and spec/CONSUL.md step 10c. */
export const clientLearners: readonly Mutant[] = [
  inClient(
    "edge: a client uses a stale result from a learner that it did not know",
    "transport",
    "isFromLearner(response)",
    "false",
    "CLIENT 14",
  ),
  inClient(
    "edge: a client sends bounded reads to a learner unasked",
    "learners",
    "return !readFromLearners && ",
    "return false && ",
    "CLIENT 14",
  ),
  inClient(
    "edge: a client sends writes to a learner first",
    "endpoints",
    'votersFirst(rankFor("ready"))',
    'rankFor("ready")',
    "CLIENT 13",
  ),
  inClient(
    "edge: a client hedges a write to a learner",
    "hedging",
    "forVoter && ",
    "false && ",
    "never hedged",
  ),
  inClient(
    "edge: needsVoter demotes a learner",
    "transport",
    " || isRoleRefusal(error)",
    "",
    "demotes nobody",
  ),
  inClient(
    "edge: needsVoter leads to the next learner",
    "transport",
    "retryOrder.reorder()",
    "void 0",
    "demotes nobody",
  ),
  inClient(
    "edge: a client misses a promotion",
    "endpoints",
    "learners.delete(url)",
    "void 0",
    "only writes",
  ),
  inClient(
    "edge: a client never probes its one learner",
    "endpoints",
    "? 2 : 3",
    "? 3 : 3",
    "only writes",
  ),
  inClient(
    "edge: a proxy's error promotes a learner",
    "endpoints",
    "clusterIdOf(response) !== undefined",
    "true",
    "proxy's error",
  ),
  inClient(
    "edge: a healthy learner stays demoted",
    "endpoints",
    'headers["epoxy-serves"] === "reads"',
    "false",
    "ready again",
  ),
  inClient(
    "edge: reads never return to a learner after a move",
    "endpoints",
    "isLearner(urls[0] as string) ? null : url",
    "url",
    "CLIENT 16",
  ),
  inClient(
    "edge: local reads follow a move to a learner",
    "endpoints",
    "(moved.url !== url || isLearner(url))",
    "moved.url !== url",
    "CLIENT 16: after a move",
  ),
  mutant(
    "edge: a client keeps the connection to its learner open",
    "epoxy-client/src/transport/keep-alive.ts",
    'order("voter")',
    "order()",
    "latency/edge: one attempt",
  ),
  mutant(
    "edge: a gateway reads at a learner unasked",
    "consul/cluster/epoxy.ts",
    "transport.readFromLearners ?",
    "true ?",
    "latency/edge: a gateway",
  ),
  mutant(
    "edge: a gateway retries a transaction on a learner's state",
    "consul/cluster/transact.ts",
    "attempt === 0 ?",
    "true ?",
    "latency/edge: a gateway",
  ),
];

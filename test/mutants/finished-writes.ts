import { type Mutant, mutant } from "./mutant.ts";

const RULES = "protocol/recovery.ts";
const RELAY = "proposals/recovery/relay.ts";
const K = "slowPathValue(thresholds, agreed)";
const L = "slowPathValue(thresholds, preaccepted)";
const ONE_FEWER = "{ ...thresholds, slow: thresholds.slow - 1 }";
const OWNER_ASSUMED = `replies.has(ownerOf(id)) ? thresholds : ${ONE_FEWER}`;

/** Each mutant breaks a condition of the relay, or of rule k or l (PROPOSAL 28a, 33a and 33b). */
export const finishedWrites: readonly Mutant[] = [
  mutant("33a: no rule k", RULES, K, "null", "T44"),
  mutant("33a: one vote fewer is enough", RULES, K, `slowPathValue(${ONE_FEWER}, agreed)`, "T45"),
  mutant("33a: votes that differ from D0 skip Validate", RULES, K, L, "T45"),
  mutant(
    "33a: the owner counts without a reply",
    RULES,
    K,
    `slowPathValue(${OWNER_ASSUMED}, agreed)`,
    "proposals/relay: has lost its vote",
  ),
  mutant("33b: no rule l", RULES, L, "null", "T45"),
  mutant(
    "33b: one vote fewer is enough",
    RULES,
    L,
    `slowPathValue(${ONE_FEWER}, preaccepted)`,
    "T45",
  ),
  mutant(
    "33b: the owner counts without a reply",
    RULES,
    L,
    `slowPathValue(${OWNER_ASSUMED}, preaccepted)`,
    "protocol/recovery",
  ),
  mutant(
    "33b: D0 replaces the union",
    RULES,
    "votes.map(({ deps }) => deps).reduce(unionDeps, initDeps)",
    "initDeps",
    "T45",
  ),
  mutant(
    "33b: the fallback is lost in Validate",
    RULES,
    "agreed.length, fallback }",
    "agreed.length, fallback: NOP }",
    "T45",
  ),
  mutant(
    "33b: the initial payloads may differ",
    RULES,
    " || !samePayload(vote.initPayload, initPayload)",
    "",
    "protocol/recovery",
  ),
  mutant(
    "33b: the initial deps may differ",
    RULES,
    " || !sameDeps(vote.initDeps, initDeps)",
    "",
    "protocol/recovery",
  ),
  mutant(
    "28a: no relay",
    "proposals/recovery/recover.ts",
    "state.relay.send(record, voters)",
    "void 0",
    "T44",
  ),
  mutant("28a: the relay has the coordinator's deps", RELAY, "initDeps: deps }", "deps }", "T45"),
  mutant("28a: the owner is sent the relay", RELAY, " || to === ownerOf(id)", "", "T44"),
  mutant("28a: the owner relays", RELAY, "self === ownerOf(id) || ", "", "T44"),
  mutant("28a: a frozen voter relays", RELAY, ' || hasStatus(ctx, "frozen")', "", "T44"),
  mutant(
    "28a: a large payload is relayed",
    RELAY,
    "bytes > RELAY_BYTES_MAX",
    "false",
    "proposals/relay: a large payload",
  ),
  mutant(
    "28a: an old payload is relayed",
    RELAY,
    "> fixedLimits.timeoutMaxMs",
    "> Infinity",
    "proposals/relay: no client can be waiting",
  ),
  mutant(
    "28a: Recover overtakes the relay at a voter",
    RELAY,
    "inFlight.get(id)?.then(step, step) ?? ",
    "",
    "proposals/relay: does not overtake",
  ),
  mutant(
    "28a: Recover and the relay are in two messages",
    "server/peers/weights.ts",
    "previous.id === request.id",
    "false",
    "server/peer-reply-limits: its relayed PreAccept",
  ),
];

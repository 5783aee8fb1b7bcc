/** Mutants of the two versions of the peer messages (decision 36). */
import { type Mutant, mutant } from "./mutant.ts";

const ADAPTER = "protocol/wire/v1-adapter.ts";
const DELIVER = "server/peers/deliver.ts";

export const wireVersions: readonly Mutant[] = [
  mutant(
    "the list barrier of 0.7.0 is taken for a read of no key",
    ADAPTER,
    "request.footprints.length === 0",
    "request.footprints.length < 0",
    "protocol/wire-v1: ReadIndex without keys",
  ),
  mutant(
    "0.7.0 gets a refusal code that it does not know",
    ADAPTER,
    "PEER_REFUSALS.get(reply.code) ?? reply.code",
    "reply.code",
    "protocol/wire-v1: travels with the code",
  ),
  mutant(
    "a message that may have arrived is sent again",
    "server/peers/paths.ts",
    "[401, 403, 404, 405]",
    "[401, 403, 404, 405, 502]",
    "server/peer-versions: gets 502",
  ),
  mutant(
    "every message first tries the path that a proxy refuses",
    DELIVER,
    " && clock.monotonicMs() >= link.keepsVersionUntilMs",
    "",
    "server/peer-versions: sent only once",
  ),
  mutant(
    "a stranger may query the views",
    "server/routes/peer-queries.ts",
    "if (refusal !== null) throw",
    'if (refusal === "") throw',
    "server/peer-queries: a stranger is refused",
  ),
];

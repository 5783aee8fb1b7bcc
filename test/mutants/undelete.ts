import { type Mutant, mutant } from "./mutant.ts";

/** spec/KEYS.md, "Deleted values": each mutant omits a safeguard of undelete. */
export const undelete: readonly Mutant[] = [
  mutant(
    "an undelete expects only that the key is absent",
    "epoxy-client/src/bulk/undelete.ts",
    "expectVersion: version,",
    "expectOneOf: [null],",
    "client/undelete: replaces no newer write",
  ),
  mutant(
    "a delete does not record the key's lease",
    "proposals/execution/deleted.ts",
    "isKept ? value : null, lease }",
    "isKept ? value : null, lease: null }",
    "client/undelete: had a lease or a lock",
  ),
  mutant(
    "deleted values have no budget",
    "proposals/execution/deleted.ts",
    " && value.length <= bytesLeft",
    "",
    "client/undelete: share the budget",
  ),
  mutant(
    "a search returns deletions that later writes have superseded",
    "server/changes/deletions.ts",
    "states[i]?.version === version && states[i].value === null",
    "version > 0",
    "client/undelete: the route lists",
  ),
];

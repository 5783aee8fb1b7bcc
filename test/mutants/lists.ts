import { type Mutant, mutant } from "./mutant.ts";

/** spec/PROPOSAL.md step 61b: each mutant omits a step that makes a list or a count correct. */
export const lists: readonly Mutant[] = [
  mutant(
    "a list waits for nothing that is open at a voter",
    "protocol/acceptor-read.ts",
    "open.filter((id) => !covers(executed, id) && !omitted.has(id))",
    "open.filter(() => false)",
    "proposals/list-ordered: has each write",
  ),
  mutant(
    "a list waits for a slot without a vote",
    "protocol/acceptor-read.ts",
    " && !omitted.has(id)",
    "",
    "proposals/list-ordered: an unused slot",
  ),
  mutant(
    "a voter trusts its cache that a slot has no vote",
    "protocol/acceptor-read.ts",
    'unvoted.filter((id) => getInstance(view, id)?.phase === "initial")',
    "unvoted",
    "protocol/acceptor-epoch: holds no vote",
  ),
  mutant(
    "a list waits for nothing that a voter has executed",
    "proposals/read/barrier.ts",
    "idsBetween(executed, globalFloor)",
    "idsBetween(executed, executed)",
    "proposals/list-ordered: has writes",
  ),
  mutant(
    "a list shows a counter as it is here",
    "proposals/read/list.ts",
    "if (added.length === 0)",
    "if (added.length >= 0)",
    "proposals/list-ordered: reads a counter again",
  ),
  mutant(
    "a list trusts a speculative record",
    "store/transaction.ts",
    "lastConfirmed(cache.get(kind, id))",
    "cache.get(kind, id)",
    "proposals/list-ordered: yet to confirm",
  ),
  mutant(
    "a count trusts an incomplete index of live keys",
    "store/redis/scripts.ts",
    "names + ifMigrated + sources.listNames",
    "names + ifMigrated.slice(0, 0) + sources.listNames",
    "stored/live-index: the index alone",
  ),
];

/** Mutants of the load shedding of a slow store (LATENCY 79 to 79c). */
import { type Mutant, mutant } from "./mutant.ts";

const SHEDDER = "proposals/core/load-shedding.ts";
const TEST = "proposals/slow-store: ";

export const loadShedding: readonly Mutant[] = [
  mutant(
    "79: a slow store gets every Commit",
    "proposals/peer-handler.ts",
    " || ctx.shedder.ignoresCommit()",
    "",
    `${TEST}400 of 640 keys a second votes`,
  ),
  mutant(
    "79: a slow store commits all that it accepts",
    "proposals/peer-handler.ts",
    "if (ctx.shedder.ignoresCommit()) return;",
    "",
    `${TEST}with conflicts`,
  ),
  mutant(
    "79: a short stall starts the load shedding",
    SHEDDER,
    "isOverdue = waitedMs > limits.peerTimeoutMs",
    "isOverdue = waitedMs > limits.sheddingWaitMs",
    `${TEST}a stall that`,
  ),
  mutant(
    "79: a pause starts the load shedding",
    SHEDDER,
    "Math.max(sinceMs, pauses.toMs)",
    "sinceMs",
    `${TEST}a pause`,
  ),
  mutant(
    "79a: a high latency sustains the load shedding",
    SHEDDER,
    "lag() > overload.lag",
    "waitedMs > limits.sheddingWaitMs",
    `${TEST}a high latency`,
  ),
  mutant(
    "79a: the queue of a slow store fills up again",
    SHEDDER,
    "waitedMs <= limits.sheddingWaitMs",
    "!isOverdue",
    `${TEST}400 of 640 keys a second votes`,
  ),
  mutant(
    "79b: votes wait behind the large transactions of a catch-up",
    SHEDDER,
    "slowStartMs = nowMs",
    "slowStartMs = -Infinity",
    `${TEST}100 of 640`,
  ),
  mutant(
    "79b: the transactions stay small",
    SHEDDER,
    "Math.max(limits.slowStartShare, share)",
    "isActive() ? limits.slowStartShare : 1",
    `${TEST}a high latency`,
  ),
  mutant(
    "79c: a slow voter keeps its clients",
    "proposals/core/status.ts",
    "ctx.shedder.isActive()",
    "false",
    `${TEST}sends its clients elsewhere`,
  ),
  mutant(
    "a page is read before the waiting connections are accepted",
    "server/http/admission.ts",
    "await beforePage?.();",
    "void beforePage;",
    "server/accept-queue: connections that wait",
  ),
];

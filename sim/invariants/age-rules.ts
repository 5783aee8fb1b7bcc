/**
 * I25: a read with a bounded age includes every write that was acknowledged more than that long
 * before it began (PROPOSAL 61c).
 */
import { parseCounter } from "../../protocol/counter.ts";
import type { Command, CommandResult, Key, KeyState } from "../../protocol/types.ts";
import type { BoundedRead } from "../bounded-reads.ts";
import type { Operation } from "../history.ts";
import { verifyHistory } from "../linearizable.ts";
import { violate } from "../world.ts";
import type { Ledger } from "./ledger.ts";

/**
 * A local result must be linearizable as a read that began `maxAgeMs` earlier. Counters are checked
 * by their versions instead, because adds commute, and a store may have one without another that
 * was acknowledged before it.
 *
 * @param history is linearizable by itself
 * @param versions as for `verifyHistory`
 * @returns why the checker left the history undecided, or null
 */
export function verifyBoundedReads(
  ledger: Ledger,
  history: readonly Operation[],
  reads: readonly BoundedRead[],
  versions: boolean,
): string | null {
  if (reads.length === 0) return null;
  const { world } = ledger;
  const operations = [...history];
  for (const read of reads) {
    const startMs = read.isLocal ? Math.max(0, read.startMs - read.maxAgeMs) : read.startMs;
    const counters = read.isLocal
      ? statesOf(read).filter(({ value }) => value !== null && parseCounter(value) !== null)
      : [];
    for (const { key, version } of counters) {
      const least = leastVersion(history, key, startMs);
      if (version >= least) continue;
      const which = `the read at ${read.startMs} ms in datacenter ${read.datacenter} with maxAgeMs ${read.maxAgeMs}`;
      violate(
        world,
        "I25",
        `${which} has version ${version} of ${key}, which had reached ${least} before the bound`,
      );
      return null;
    }
    if (read.request.kind === "list" || counters.length === 0)
      operations.push({ ...read, number: operations.length, startMs, skipsCounters: read.isLocal });
  }
  const verdict = verifyHistory(operations, ledger, versions);
  if (verdict.kind === "violation") violate(world, "I25", verdict.reason);
  if (verdict.kind === "ok") world.coverage.count("bounded read", "history checked");
  return verdict.kind === "unknown" ? verdict.reason : null;
}

function statesOf({
  request,
  response,
}: Pick<Operation, "request" | "response">): readonly (KeyState & { readonly key: Key })[] {
  if (request.kind === "read" && response.kind === "read")
    return [{ key: request.key, ...response.state }];
  return response.kind === "listed" ? response.page.entries : [];
}

/**
 * The highest version that a linearizable read had returned before `beforeMs`, and at least the
 * number of acknowledged requests that add.
 */
function leastVersion(history: readonly Operation[], key: Key, beforeMs: number): number {
  const adders = new Set<string | number>();
  let highest = 0;
  for (const operation of history) {
    const { request, response, endMs, number } = operation;
    if (endMs === null || endMs >= beforeMs) continue;
    for (const state of statesOf(operation))
      if (state.key === key) highest = Math.max(highest, state.version);
    if (
      request.kind !== "propose" ||
      response.kind !== "done" ||
      response.outcome.kind !== "results"
    )
      continue;
    if (hasAdded(request.commands, response.outcome.results, key))
      adders.add(request.idempotencyKey ?? number);
  }
  return Math.max(highest, adders.size);
}

function hasAdded(
  commands: readonly Command[],
  results: readonly CommandResult[],
  key: Key,
): boolean {
  return commands.some((command, i) => {
    const result = results[i];
    if (command.kind === "txn")
      return result?.kind === "txn" && hasAdded(command.commands, result.results, key);
    return result?.kind === "added" && "key" in command && command.key === key;
  });
}

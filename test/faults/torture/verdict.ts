/** The verdict of a run: the history is linearizable, and all replicas have the same state. */
import { checkHistory } from "../../../sim/checker/check-history.ts";
import type { Operation } from "../../../sim/checker/history.ts";
import { type Api, bodyOf } from "../../support/api.ts";
import { checkVersions } from "../../support/version-check.ts";
import { eventually } from "../../support/wait.ts";
import { serversOf, type TortureCluster } from "./cluster.ts";

/** For the whole history of one run. */
const checkMsMax = 60_000;
const shownMax = 5;
const sameWithinMs = 15_000;

export type CheckResult = {
  readonly verdict: "ok" | "violation" | "unknown";
  readonly violations: string[];
  readonly ms: number;
};

/** An undecided history does not pass: it is reported as a violation. */
export function verify(operations: readonly Operation[]): CheckResult {
  const startMs = performance.now();
  const wrong = checkVersions(operations);
  const violations = wrong.slice(0, shownMax);
  if (wrong.length > shownMax)
    violations.push(`and ${wrong.length - shownMax} more impossible responses`);
  const verdict = checkHistory(operations, { timeoutMs: checkMsMax, versions: true });
  if (verdict.verdict === "violation")
    violations.push(`not linearizable: ${verdict.reason}\n${verdict.window}`);
  if (verdict.verdict === "unknown")
    violations.push(`the history was not decided: ${verdict.reason}`);
  return {
    verdict: wrong.length > 0 ? "violation" : verdict.verdict,
    violations,
    ms: performance.now() - startMs,
  };
}

/** All of them, page after page. */
export async function entriesAt(api: Api, prefix: string): Promise<unknown[]> {
  const found: unknown[] = [];
  for (let cursor: string | null = ""; cursor !== null; ) {
    const from: string = cursor === "" ? "" : `&cursor=${encodeURIComponent(cursor)}`;
    const response = await api.request(
      "GET",
      `/v1/kv?read=local&prefix=${encodeURIComponent(prefix)}&limit=1000${from}`,
    );
    const page: { entries: unknown[]; cursor: string | null } = bodyOf(response, 200);
    for (const entry of page.entries) found.push(entry);
    cursor = page.cursor;
  }
  return found;
}

/**
 * Values and versions of a run's keys, from each replica's own state: without load they come to be
 * the same.
 */
export async function sameEverywhere(
  cluster: TortureCluster,
  which: readonly number[],
  prefix: string,
): Promise<string[]> {
  const servers = serversOf(cluster, which);
  let states: string[] = [];
  try {
    await eventually(
      "the states are the same",
      sameWithinMs,
      async () => {
        states = await Promise.all(
          servers.map(async ({ api }) => JSON.stringify(await entriesAt(api, prefix))),
        );
        return new Set(states).size === 1;
      },
      250,
    );
    return [];
  } catch (error) {
    const shown = states.map((state, i) => `${servers[i]?.name}: ${state.slice(0, 600)}`);
    return [`${(error as Error).message}\n${shown.join("\n")}`];
  }
}

/**
 * Counts lost writes: acknowledged writes whose version the final reads did not reach, or that a
 * later write reused. A key without a final read is skipped here, because that is a violation by
 * itself.
 */
export function lostWrites(operations: readonly Operation[]): number {
  const reached = new Map<string, number>();
  const writers = new Map<string, number>();
  const writes: { readonly key: string; readonly version: number }[] = [];
  for (const operation of operations) {
    if (operation.status !== "ok" || !("key" in operation)) continue;
    const { client, key, op, result } = operation;
    const version = result?.version ?? 0;
    if (op === "get" && /^final\.\d+$/.test(`${client}`))
      reached.set(key, Math.max(reached.get(key) ?? 0, version));
    // Deleting an absent key changes nothing, and returns the version of an earlier write.
    if (!["set", "checkAndSet", "add"].includes(op) || result?.ok === false) continue;
    if (op === "checkAndSet" && "newValue" in operation.args && operation.args.newValue === null)
      continue;
    if (version === 0) continue;
    writes.push({ key, version });
    writers.set(`${version} ${key}`, (writers.get(`${version} ${key}`) ?? 0) + 1);
  }
  const replaced = [...writers.values()].reduce((sum, count) => sum + count - 1, 0);
  return (
    replaced + writes.filter(({ key, version }) => version > (reached.get(key) ?? version)).length
  );
}

/**
 * `epoxy watch -- COMMAND` on a key that keeps changing. If it gives up, it is started again with
 * `--after`, as a supervisor would.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { apiUrl } from "../../../../cli/dev/layout.ts";
import { exit } from "../../../../cli/exit.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import { type Actor, attempt, eventually, type Work } from "../workload/work.ts";
import { startEpoxy } from "./epoxy.ts";

const HANDLER = 'cat >> "$0"';

export function watchHandler(cluster: TortureCluster): Actor {
  const apis = cluster.datacenters.flatMap((datacenter) => [
    "--api",
    apiUrl(cluster.place(datacenter)),
  ]);
  return async (work) => {
    const { stack } = work;
    const key = `${work.prefix}key`;
    const file = join(cluster.folder, "handled");
    writeFileSync(file, "");
    const over = new AbortController();
    const watching = supervise(work, [...apis, "watch", "--json", "--key", key], file, over.signal);
    const written = new Map<number, string>();
    for (let count = 0; await work.rest(500); count++) {
      const tried = await attempt(work.client().put(key, `$(${count})`));
      if (tried.status === "ok") written.set(tried.value.version, `$(${count})`);
    }
    return async (client) => {
      // The command sees only writes after its start, so the last one is repeated.
      const hasHandledEnd = async () => {
        await attempt(client.put(key, "end"));
        return eventsIn(file).some(({ value }) => value === "end");
      };
      if (!(await eventually(stack, hasHandledEnd)))
        stack.violation("the command of a watch does not run after the faults have ended");
      over.abort();
      await watching;
      let last = null;
      for (const { event, version, value, isChange } of eventsIn(file)) {
        stack.count(`watch command: ${event}`);
        if (event === "gap")
          stack.violation("the command of a watch got a gap, not the key's state");
        if (last !== null && !mayFollow(last, { version, isChange }))
          stack.violation(
            `the command of a watch ran for version ${last.version} of ${key} and then for ${version}`,
          );
        if (event === "put" && value !== (written.get(version) ?? value))
          stack.violation(
            `the command of a watch got ${value} as version ${version} of ${key}, which is ${written.get(version)}`,
          );
        last = { version, isChange };
      }
    };
  };
}

/**
 * The state that stands for a gap may repeat the last version, or skip some. It may be ahead of its
 * position, so a watch that resumes from there repeats changes.
 */
function mayFollow(last, { version, isChange }): boolean {
  if (!isChange) return version >= last.version;
  return last.isChange ? version === last.version + 1 : version <= last.version + 1;
}

/** Leaves out a line that is still being written. */
function eventsIn(file: string) {
  const lines = readFileSync(file, "utf8").split("\n").slice(0, -1);
  return lines
    .map((line) => JSON.parse(line))
    .map(({ event, id, data }) => ({
      event,
      position: id,
      version: data?.version,
      value: data?.value,
      isChange: data?.instance !== undefined,
    }));
}

async function supervise(
  { stack }: Work,
  args: readonly string[],
  file: string,
  over: AbortSignal,
): Promise<void> {
  while (!over.aborted) {
    const last = eventsIn(file).at(-1);
    const resume = last === undefined ? [] : ["--after", last.position];
    const { code, stderr } = await startEpoxy(
      [...args, ...resume, "--", "sh", "-c", HANDLER, file],
      over,
    );
    if (over.aborted) return;
    if (code === exit.done || code === exit.usage)
      return stack.violation(`epoxy watch exited with ${code}: ${stderr}`);
    stack.count("watch command: restart");
  }
}

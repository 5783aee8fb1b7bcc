/**
 * Moves a folder while writers append to its keys and to their destinations. A value is a list of
 * unique items, so the store shows whether a write was lost or duplicated.
 */

import { applyMove, MoveConflict, previewMove } from "../../../../admin/bulk/move.ts";
import { pageKeysMax } from "../../../../admin/bulk/move-pages.ts";
import { isSkipped, type Move } from "../../../../admin/bulk/move-plan.ts";
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, insist, type Listing, shortTimeout, type Work } from "./work.ts";

type Folder = {
  readonly prefix: string;
  /** Of the keys below `from/`. Each is also the first item of its value. */
  readonly names: readonly string[];
  /** The outcome of the write of each item. */
  readonly items: Map<string, "ok" | "fail" | "info">;
  /** The names that a move has reported as moved. */
  readonly moved: Set<string>;
  readonly isAtomic: boolean;
};

const RUNS_MAX = 3;
const WRITTEN_KEYS = 3;

export const moves: Actor = async (work) => {
  const folders: Folder[] = [];
  const lane = async (number: number) => {
    for (let round = 0; await work.rest(600); round++) {
      // One large folder is enough, since it costs as much as a hundred small ones.
      const isAtomic = number > 1 || round > 0;
      const prefix = `${work.prefix}${number}.${round}/`;
      const names = Array.from(
        { length: isAtomic ? WRITTEN_KEYS : pageKeysMax + 4 },
        (_, i) => `k${i}`,
      );
      const fill = names.map(
        (name) => ({ kind: "set", key: `${prefix}from/${name}`, value: name }) as const,
      );
      if ((await attempt(work.client().propose(fill))).status !== "ok") continue;
      const folder: Folder = {
        prefix,
        names,
        items: new Map(names.map((name) => [name, "ok"])),
        moved: new Set(),
        isAtomic,
      };
      folders.push(folder);
      await Promise.all([
        moveFolder(work, folder),
        append(work, folder, 1),
        append(work, folder, 2),
        readDuringMove(work, folder),
      ]);
    }
  };
  await Promise.all([1, 2, 3].map(lane));
  return async (client) => {
    for (const folder of folders)
      check(work, folder, await insist(work.stack, () => snapshotOf(client, folder)));
  };
};

/** Interrupts some runs, and runs the move again as a user would. */
async function moveFolder(work: Work, { prefix, moved, isAtomic }: Folder): Promise<void> {
  const ifExists = isAtomic ? "refuse" : "skip";
  const move: Move = {
    from: `${prefix}from/`,
    to: `${prefix}to/`,
    isPrefix: true,
    isCopy: false,
    ifExists,
    includesLeased: false,
  };
  for (let run = 0, status = ""; run < RUNS_MAX && status !== "ok"; run++) {
    const mover = { client: work.client(), move, signal: shortTimeout(work, 0.4).signal };
    const apply = async () =>
      applyMove(mover, await previewMove(mover), (_report, steps) => {
        for (const { source, outcome } of steps)
          if (!isSkipped(outcome)) moved.add(`${source.key}`.slice(`${move.from}`.length));
      });
    try {
      ({ status } = await attempt(apply()));
    } catch (error) {
      if (!(error instanceof MoveConflict)) throw error;
      status = "conflict";
    }
    work.stack.count(`${isAtomic ? "atomic" : "paged"} move: ${status}`);
  }
}

async function append(work: Work, { prefix, items }: Folder, writer: number): Promise<void> {
  const client = work.client();
  const { rng } = work;
  for (let write = 0; write < 3 && (await work.rest(200)); write++) {
    const key = `${prefix}${rng.chance(0.05) ? "to" : "from"}/k${rng.between(0, WRITTEN_KEYS - 1)}`;
    const item = `${writer}.${write}`;
    const read = await attempt(client.get(key));
    if (read.status !== "ok") continue;
    const value = read.value === null ? item : `${read.value.value} ${item}`;
    items.set(
      item,
      (await attempt(client.put(key, value, { ifVersion: read.value?.version ?? null }))).status,
    );
  }
}

async function snapshotOf(client: Client, { prefix }: Folder): Promise<Listing> {
  const { entries } = await client.snapshot({ prefix });
  return new Map(entries.map((entry) => [entry.key, entry]));
}

async function readDuringMove(work: Work, folder: Folder): Promise<void> {
  // Outcomes that become known later say nothing about this snapshot.
  const known = { ...folder, items: new Map(folder.items), moved: new Set(folder.moved) };
  if (!work.rng.chance(0.5) || !(await work.rest(1_000))) return;
  const read = await attempt(snapshotOf(work.client(), folder));
  if (read.status === "ok") check(work, known, read.value);
}

function check(
  { stack }: Work,
  { prefix, names, items, moved, isAtomic }: Folder,
  stored: Listing,
): void {
  const found = [...stored.values()].flatMap(({ value }) => value.split(" "));
  for (const [item, status] of items) {
    const times = found.filter((each) => each === item).length;
    if (times > (status === "fail" ? 0 : 1) || (times === 0 && status === "ok"))
      stack.violation(
        `the write of ${item} below ${prefix} ended with ${status}, and is there ${times} times in a snapshot`,
      );
  }
  const arrived = names.filter(
    (name) => stored.get(`${prefix}to/${name}`)?.value.split(" ")[0] === name,
  );
  for (const name of moved)
    if (!arrived.includes(name))
      stack.violation(`${prefix}from/${name} was reported as moved, and has not arrived`);
  if (isAtomic && arrived.length > 0 && arrived.length < names.length)
    stack.violation(`an atomic move of ${prefix} moved only ${arrived}`);
}

/**
 * Deploys two releases of a folder with the code of `epoxy import --prune`, reads the history of a
 * key, and rolls it back.
 */
import { isDeepStrictEqual } from "node:util";
import { applyPlan } from "../../../../cli/import/apply.ts";
import { createKeySet } from "../../../../cli/import/key-set.ts";
import { planImport } from "../../../../cli/import/plan.ts";
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, insist, shortTimeout, type Work } from "./work.ts";

type Files = Readonly<Record<string, string>>;

const FIRST: Files = { changed: "first", pruned: "first", same: "first" };
const SECOND: Files = { added: "second", changed: "second", same: "first" };

export const deployments: Actor = async (work) => {
  const { stack } = work;
  const allowed = new Map<string, readonly Files[]>();
  while (await work.rest(allowed.size === 0 ? 1_000 : 6_000)) {
    const prefix = `${work.prefix}${allowed.size}/`;
    allowed.set(prefix, await deployAndRollBack(work, prefix));
  }
  return async (client) => {
    const { entries } = await insist(stack, () => client.snapshot({ prefix: work.prefix }));
    for (const [prefix, states] of allowed) {
      const found = Object.fromEntries(
        entries.flatMap(({ key, value }) =>
          key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [],
        ),
      );
      if (!states.some((state) => isDeepStrictEqual(state, found)))
        stack.violation(
          `after its deployments, ${prefix} must be one of ${JSON.stringify(states)}, and is ${JSON.stringify(found)}`,
        );
    }
  };
};

/** Each step takes another client. @returns the states that the folder may have from now on */
async function deployAndRollBack(work: Work, prefix: string): Promise<readonly Files[]> {
  let state: Files = {};
  for (const files of [FIRST, SECOND]) {
    const { status } = await attempt(deploy(work.client(), prefix, files));
    work.stack.count(`pruning import: ${status}`);
    if (status !== "ok") return status === "fail" ? [state] : [state, files];
    state = files;
  }
  const key = `${prefix}changed`;
  const version = await firstVersion(work, key);
  if (version === undefined) return [SECOND];
  const { status } = await attempt(work.client().rollback(key, version, shortTimeout(work, 0.2)));
  work.stack.count(`rollback: ${status}`);
  const rolledBack = { ...SECOND, changed: FIRST.changed };
  return { ok: [rolledBack], fail: [SECOND], info: [SECOND, rolledBack] }[status];
}

async function deploy(client: Client, prefix: string, files: Files): Promise<void> {
  const source = createKeySet();
  for (const [name, value] of Object.entries(files)) source.set(prefix + name, value);
  await applyPlan(
    client,
    await planImport(client, source, { prefix, overwrite: true, prune: true }),
  );
}

/**
 * Checks the history. It lacks the first version if the change stream was trimmed, or began again
 * after a resync.
 */
async function firstVersion(work: Work, key: string): Promise<number | undefined> {
  const read = await attempt(work.client().history(key, { limit: 2 }));
  if (read.status !== "ok") return undefined;
  const [second, first] = read.value.versions;
  if (
    second?.value !== SECOND.changed ||
    (first !== undefined && (first.value !== FIRST.changed || first.version !== second.version - 1))
  )
    work.stack.violation(
      `after two imports, the history of ${key} is ${JSON.stringify(read.value.versions)}`,
    );
  return first?.version;
}

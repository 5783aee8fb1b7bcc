/**
 * Fills a prefix, deletes it, and fills it again. A delayed attempt of the deletion must not delete
 * the new keys.
 */
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, listing, shortTimeout, type Work } from "./work.ts";

export const prefixes: Actor = async (work) => {
  const { stack } = work;
  /** What each prefix must hold at the end, if all its outcomes are known. */
  const expected = new Map<string, readonly string[]>();
  const lane = async (name: number) => {
    const client = work.client();
    for (let round = 0; await work.rest(400); round++) {
      const prefix = `${work.prefix}${name}.${round}/`;
      const keys = await clearAndFill(work, client, prefix);
      if (keys !== null) expected.set(prefix, keys);
    }
  };
  await Promise.all([lane(1), lane(2)]);
  return async (client) => {
    const stored = [...(await listing(stack, client, work.prefix)).keys()];
    for (const [prefix, keys] of expected) {
      const found = stored.filter((key) => key.startsWith(prefix));
      if (`${found}` !== `${keys}`)
        stack.violation(
          `after deletePrefix and later writes, ${prefix} must have [${keys}], and has [${found}]`,
        );
    }
  };
};

/** @returns the keys that the prefix has now, or null if an outcome is unknown */
async function clearAndFill(
  work: Work,
  client: Client,
  prefix: string,
): Promise<readonly string[] | null> {
  const fill = async (keys: readonly string[]) =>
    (await attempt(client.propose(keys.map((key) => ({ kind: "set", key, value: "x" }))))).status;
  const before = [`${prefix}a`, `${prefix}b`];
  const after = [`${prefix}b`, `${prefix}c`];
  if ((await fill(before)) !== "ok") return null;
  const deleted = await attempt(client.deletePrefix(prefix, shortTimeout(work, 0.1)));
  work.stack.count(`deletePrefix: ${deleted.status}`);
  if (deleted.status === "fail") return deleted.error.details["deleted"] === 0 ? before : null;
  return deleted.status === "ok" && (await fill(after)) === "ok" ? after : null;
}

/**
 * Imports large values, and replaces all of them with one small request, while the watchers request
 * previous values.
 */
export const bulk: Actor = async (work) => {
  const { stack, prefix } = work;
  const client = work.client();
  const value = "x".repeat(stack.bulk.valueBytes);
  const entries = Array.from({ length: stack.bulk.keys }, (_, i) => ({
    key: `${prefix}${i}`,
    value,
  }));
  await work.rest(1_000);
  if (!(await stack.importKeys(client, entries))) return async () => {};
  const counted = await attempt(client.count({ prefix }));
  if (counted.status === "ok" && counted.value !== entries.length)
    stack.violation(`${entries.length} keys were imported, and ${counted.value} counted`);
  const overwrite = () =>
    client.propose(entries.map(({ key }) => ({ kind: "set", key, value: "small" })));
  const { status } = await attempt<unknown>(
    work.rng.chance(0.5) ? client.deletePrefix(prefix) : overwrite(),
  );
  stack.count(`bulk replacement: ${status}`);
  return async (reader) => {
    const left = [...(await listing(stack, reader, prefix)).values()].filter(
      (entry) => entry.value === value,
    );
    if (status === "ok" && left.length > 0)
      stack.violation(`${left.length} imported values below ${prefix} were not replaced`);
  };
};

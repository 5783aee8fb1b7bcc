/** Changes with the states that they replaced. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command, Key, PreviousState } from "../../protocol/types.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

test("a watcher's request for previous values overrides omitPreviousValues in every process of its datacenter", async (t) => {
  const cluster = await formed(t, { omitPreviousValues: true });
  await cluster.propose(1, set("a", "0"));
  await cluster.start(1, { name: "second" });
  await cluster.replica(1).keepPrevious();
  const { store } = cluster.process(1);
  const from = await store.lastChange();
  const others = cluster.process(2).store;
  const fromThere = await others.lastChange();
  const add: Command = { kind: "add", key: "n" as Key, delta: 1n };
  await Promise.all(
    Array.from({ length: 60 }, (_, i) => {
      const commands = i % 4 === 0 ? [set("a", `${i}`), set("a", `${i}!`)] : [add];
      return cluster
        .replica((i % 3) + 1)
        .propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });
    }),
  );
  await until(
    "all is executed",
    async () => (await cluster.replica(1).read("n" as Key, "local", 1_000)).version === 45,
  );
  const { changes } = (await store.changes(from, 1_000)) ?? assert.fail("the changes are kept");
  const latest = new Map<string, string>([["a", "0"]]);
  let seen = 0;
  for (const { change } of changes) {
    const written = change.writes.filter(({ kind }) => kind === "value");
    assert.equal(change.previous?.length, written.length);
    for (const [i, { id, record }] of written.entries()) {
      const before: PreviousState | undefined = change.previous?.[i];
      const value: Uint8Array | null = before?.value ?? null;
      assert.equal(value === null ? undefined : Buffer.from(value).toString(), latest.get(id));
      assert.equal((record as { version: number }).version, (before?.version ?? 0) + 1);
      latest.set(id, Buffer.from((record as { value: Uint8Array }).value).toString());
      seen++;
    }
  }
  assert.equal(seen, 2 * 15 + 45);
  const there = (await others.changes(fromThere, 1_000))?.changes ?? [];
  assert.ok(
    there.length > 0 && there.every(({ change }) => change.previous === undefined),
    "no watcher requested it there",
  );
});

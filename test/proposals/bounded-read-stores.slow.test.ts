/**
 * Reads with a bounded age on the real stores. PROPOSAL 61c relies on a store reporting a new
 * connection before it reads from it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { openStore } from "../../server/store/open.ts";
import { startPostgres } from "../support/postgres.ts";
import { startRedis } from "../support/redis.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { set, textOf } from "../support/virtual-cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { quietOptions } from "./store-postgres-harness.ts";

for (const [name, startDatabase] of [
  ["Redis", startRedis],
  ["PostgreSQL", startPostgres],
] as const) {
  test(`${name} serves reads with a bounded age, but none by a barrier from before its restart`, async (t) => {
    const database = await startDatabase();
    const cluster = await createMemoryCluster({ datacenters: 3 });
    let reader: Replica | null = null;
    const onStateChange = (isReachable: boolean) => void (isReachable && reader?.verifyStorage());
    const opening = openStore({ ...quietOptions, url: database.url, onStateChange });
    t.after(async () => {
      await cluster
        .stop()
        .finally(() => opening.then((store) => store.close()).finally(() => database.stop()));
    });
    const store = await opening;
    await cluster.process(3).stop();
    const { replica } = await cluster.start(3, { store: () => store });
    reader = replica;
    await cluster.form(3);
    const read = async () => {
      const input = {
        prefix: "k",
        after: null,
        limit: 10,
        delimiter: "",
        timeoutMs: hangTimeoutMs,
      };
      const [state, page] = await Promise.all([
        replica.readIfFresh("k" as Key, fixedLimits.maxAgeMsMax, hangTimeoutMs),
        replica.listIfFresh(input, fixedLimits.maxAgeMsMax),
      ]);
      return [state && textOf(state), page?.entries.map(textOf).join() ?? null];
    };
    const untilLocal = (value: string) =>
      until(
        `${value} is read locally`,
        async () => (await read()).every((found) => found === value),
        hangTimeoutMs,
      );
    await cluster.propose(1, set("k", "old"));
    await untilLocal("old");

    // PROPOSAL 61d: in batches of several modes, which span several commands, each read gets its
    // own key.
    const keys = Array.from({ length: 250 }, (_, i) => `batched/${i}` as Key);
    await replica.propose({
      commands: keys.map((key) => set(key, key)),
      idempotencyKey: null,
      timeoutMs: hangTimeoutMs,
    });
    const readEachWay = (key: Key) => [
      ...(["local", "optimistic", "linearizable"] as const).map((mode) =>
        replica.read(key, mode, hangTimeoutMs),
      ),
      replica.readIfFresh(key, fixedLimits.maxAgeMsMax, hangTimeoutMs),
    ];
    assert.deepEqual(
      (await Promise.all(keys.flatMap(readEachWay))).map(textOf),
      keys.flatMap((key) => [key, key, key, key]),
    );

    cluster.isolate(3);
    await cluster.propose(1, set("k", "new"));
    assert.deepEqual(await read(), ["old", "old"]);
    await database.kill();
    await database.restart();
    await until(
      "the store has reconnected",
      () => store.read("value", ["k"]).then(Boolean, () => false),
      hangTimeoutMs,
    );
    assert.deepEqual(await read(), [null, null]);
    cluster.heal();
    await untilLocal("new");
  });
}

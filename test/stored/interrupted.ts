/**
 * The stores that `make-interrupted.ts` made with release 0.3.0, in format 7. Each cluster has an
 * acknowledged increment of a counter by 1, an undecided read of it, and an increment by 10 that
 * is committed and waits for that read.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { brotliDecompressSync } from "node:zlib";
import { runCli } from "../cli/api-stub.ts";
import { until } from "../support/wait.ts";
import { type Database, ONCE, openDatacenters } from "./datacenters.ts";

export function testInterrupted(store: string, startDatabase: () => Promise<Database>): void {
  for (const [state, claim] of [
    ["unexecuted", "a committed instance is executed exactly once"],
    ["frozen", "a frozen epoch ends, and its committed instance is executed exactly once"],
  ])
    test(`74b961c on ${store}: ${claim}`, async (t) => {
      const file = new URL(`${state}-${store}-74b961c.br`, import.meta.url);
      const { takenMs, instance, stores } = JSON.parse(
        `${brotliDecompressSync(readFileSync(file))}`,
      );
      const fill = (dump: string, nth: number) => async (database: Database) => {
        await database.load(Buffer.from(dump, "latin1"));
        if (nth > 0) return;
        const first = await database.open();
        const [{ phase, executed }] = await first.read("instance", [instance]);
        const [{ frozen }] = await first.read("replica", [""]);
        await first.close();
        assert.deepEqual([phase, executed, frozen], ["committed", false, state === "frozen"]);
      };
      const startMs = performance.now();
      const { cluster, datacenters } = await openDatacenters(
        t,
        stores.map(fill),
        () => Math.round(takenMs + performance.now() - startMs),
        startDatabase,
      );

      await until("every voter serves in format 9, and has no open instance", () =>
        [1, 2, 3].every((voter) => {
          const { format, problems, openInstances } = cluster.replica(voter).report();
          return format === 9 && problems.length === 0 && openInstances === 0;
        }),
      );
      for (const { client } of datacenters)
        assert.equal((await client.get("counter", { read: "local" }))?.value, "11");
      const [one, two, three] = datacenters;
      await two.client.add("counter", 10, { idempotencyKey: ONCE });
      await three.client.add("counter", 100);
      assert.equal((await one.client.get("counter"))?.value, "111");
      const { stdout } = await runCli(["verify", "--api", one.url]);
      assert.match(stdout, /records checked in dc-1, dc-2, dc-3: no differences/);
    });
}

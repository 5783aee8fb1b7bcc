/** A request during which the store is lost gets an error that is true about its outcome. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { buildApp } from "../../server/app.ts";
import type { Others } from "../../server/console/others.ts";
import { upgradeFormat } from "../../server/routes/upgrade.ts";
import { formed } from "../support/virtual-cluster.ts";
import { fakeDeps, fakeReplica } from "./fake-replica.ts";

test("a transaction in doubt is 503 for a watch and 504 for a write, and no internal error", async (t) => {
  const lose = () =>
    Promise.reject(new StoreInDoubt("the connection to Redis was lost before it replied"));
  const app = buildApp(
    fakeDeps({ replica: { ...fakeReplica(), keepPrevious: lose, propose: lose } }),
  );
  t.after(() => app.close());
  const watch = await app.inject("/v1/watch?previous=true");
  assert.deepEqual([watch.statusCode, watch.json().error.code], [503, "notReady"]);
  const write = await app.inject({ method: "PUT", url: "/v1/kv/a", body: "1" });
  assert.deepEqual([write.statusCode, write.json().error.code], [504, "outcomeUnknown"]);
});

test("an upgrade that loses the store after the freeze has begun has an unknown outcome", async (t) => {
  const real = (await formed(t)).replica(1);
  const others = { viewNow: async () => ({ processes: [] }) } as unknown as Others;
  for (const [isFreezing, code] of [
    [true, "outcomeUnknown"],
    [false, "notReady"],
  ] as const) {
    const failing: typeof real.upgradeFormat = async ({ check, onPhase }) => {
      await check();
      if (isFreezing) onPhase?.();
      throw new EpoxyError("notReady", "Redis cannot be reached");
    };
    await assert.rejects(
      upgradeFormat(fakeDeps({ replica: { ...real, upgradeFormat: failing } }), others, 60_000),
      { code },
    );
  }
});

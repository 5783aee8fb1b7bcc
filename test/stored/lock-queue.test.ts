/**
 * Each commit took a backup of the lock `job`, with a holder and waiters. The later two also have
 * the full semaphore `pool`, with a waiter.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { restored } from "../client/falling-versions.ts";
import { hold } from "../client/holding.ts";

const backupOf = (commit: string) =>
  readFileSync(new URL(`lock-queue-${commit}.ndjson`, import.meta.url));
const keysOf = (backup: Buffer) =>
  `${backup}`
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line))
    .filter(({ value }) => value != null);

for (const [commit, names] of Object.entries({
  db7078b: { job: 1 },
  "290e951": { job: 1, pool: 2 },
  "3a8e55e": { job: 1, pool: 2 },
}))
  describe(`the queues of ${commit}`, () => {
    const backup = backupOf(commit);

    test("open with all their keys", async (t) => {
      const { client } = await restored(t, backup);
      const { entries } = await client.list();
      assert.deepEqual(
        entries.map(({ key, value, lease }) => [key, value, lease]),
        keysOf(backup).map(({ key, value, lease }) => [key, value, lease?.id]),
      );
    });

    for (const [name, limit] of Object.entries(names))
      test(`serve the next waiter for ${name} only after a holder's lease has ended`, async (t) => {
        const { client, app } = await restored(t, backup);
        await hold(client, name, { limit, ordered: true, owner: "next" });
        const { leases } = (await app.inject("/v1/leases")).json();
        const holders = keysOf(backup).filter(
          ({ key, lease }) => lease && (key === name || key.startsWith(`${name}/.lock/slot/`)),
        );
        assert.ok(holders.some(({ lease }) => !leases.some(({ id }) => id === lease.id)));
      });
  });

test("the waiters of 3a8e55e keep their order", async (t) => {
  const { client } = await restored(t, backupOf("3a8e55e"));
  const [{ lease }] = keysOf(backupOf("3a8e55e"));
  await client.revokeLease(lease.id);
  await assert.rejects(hold(client, "job", { waitMs: 3_000 }), { code: "held" });
  const { waiters } = await client.lockStatus("job");
  assert.deepEqual(waiters.map(({ owner }) => owner).slice(0, 2), ["waiter", "default"]);
});

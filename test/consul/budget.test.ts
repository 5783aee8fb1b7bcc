/** The bounds on the gateway's memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createBudget } from "../../consul/cluster/budget.ts";
import { listWhole } from "../../consul/cluster/lists.ts";
import { BUFFERED_BYTES_MAX } from "../../consul/rules/limits.ts";

test("shared data counts once until its last holder releases it, and small reads always fit", () => {
  const reserve = createBudget();
  const holders = [reserve(), reserve()];
  const body = {};
  for (const holder of holders) holder.add(body, BUFFERED_BYTES_MAX);
  reserve().add({}, 1_000);
  for (const holder of holders) {
    assert.throws(() => reserve().add({}, 2 ** 20), { status: 429 });
    holder.release();
  }
  reserve().add({}, BUFFERED_BYTES_MAX);
});

test("endless lists are refused, and return their share", async () => {
  const value = "v".repeat(2 ** 20);
  const epoxy = {
    reserve: createBudget(),
    readPage: async () => ({ entries: [{ key: "k", value }], cursor: "more" }),
  };
  const statuses = await Promise.all(
    Array.from({ length: 5 }, () => listWhole(epoxy, "", {}).catch(({ status }) => status)),
  );
  assert.ok(statuses.includes(429));
  await assert.rejects(listWhole(epoxy, "", {}), { status: 413 });
  epoxy.reserve().add({}, BUFFERED_BYTES_MAX);
});

test("the keys that each page repeats of a folder do not count", async () => {
  const entries = [{ key: "folder/".padEnd(2 ** 20, "k"), version: 2 }];
  let pages = 0;
  const epoxy = {
    reserve: createBudget(),
    readPage: async () => ({ entries, cursor: ++pages < 70 ? "more" : null }),
  };
  const folders = { separator: "/", keysPerFolder: 2 };
  assert.equal((await listWhole(epoxy, "", { folders })).entries.length, 2);
});

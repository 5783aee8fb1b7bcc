/** The limit on an import's deletes, and their order. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { applyPlan, batchesOf, isUndoable } from "../../cli/import/apply.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { importStage } from "./import-stage.ts";

const MIB = 2 ** 20;
const steps = (count: number, action: string, storedBytes: number, value?: string) =>
  Array.from({ length: count }, (_, i) => ({
    action,
    name: `${action}${i}`,
    value,
    version: 1,
    storedBytes,
  }));

async function transactionsOf(plan) {
  const sent = [];
  await applyPlan({ txn: async (txn) => sent.push(txn) && { results: [{ ok: true }] } }, plan);
  return sent;
}

test("--max-deletes limits the deletes, and the import names the deleted keys", async (t) => {
  const prefix = "/";
  const { run, save, fill, stored, txns } = await importStage(t);
  const before = { [`${prefix}billing/db`]: "1", [`${prefix}orders/db`]: "2" };
  await fill(before);
  save({ "billing/db": "1" });
  const words = `import ./billing --prefix ${prefix} --overwrite --prune`;
  const refused = await run(`${words} --max-deletes 1`);
  assert.match(refused.stderr, /would delete 2 of 2 keys, which is more than --max-deletes 1/);
  const dry = await run(`${words} --max-deletes 0 --dry-run --json`);
  assert.deepEqual(
    [refused.code, dry.code, JSON.parse(dry.stdout).pruned.keys],
    [3, 3, Object.keys(before)],
  );
  for (const wrong of [
    `${words} --max-deletes=`,
    `${words} --max-deletes --dry-run`,
    "import ./billing --max-deletes 1",
  ])
    assert.equal((await run(wrong)).code, 2, wrong);
  assert.deepEqual(txns, []);

  const { code, stdout, stderr } = await run(`${words} --max-deletes 2`);
  assert.deepEqual([code, stdout], [0, "1 key written, 2 deleted\n"]);
  assert.match(stderr, /2 keys were deleted:\n.*billing\/db\n.*orders\/db\n/s);
  assert.deepEqual(await stored(), { [`${prefix}db`]: "1" });
});

test("an export of staging/ that is pruned into prod/ is refused, with the option that allows it", async (t) => {
  const { run, save, fill, stored } = await importStage(t);
  const prod = { "prod/db": "1", "prod/flag": "2" };
  await fill({ ...prod, "staging/db": "3" });
  save({ staging: (await run("export staging/")).stdout });
  const words = "import ./staging --prefix prod/ --overwrite --prune";
  const { code, stderr } = await run(words);
  assert.deepEqual([code, await stored("prod/")], [3, prod]);
  assert.match(stderr, /2 of 2 keys, which is more than half.*--max-deletes 2\n/);
});

test("--prune deletes half of a prefix without an option", async (t) => {
  const { run, save, fill, stored } = await importStage(t);
  await fill({ "app/a": "1", "app/b": "2" });
  save({ "c/a": "1" });
  const { code } = await run("import ./c --prefix app/ --overwrite --prune");
  assert.deepEqual([code, await stored()], [0, { "app/a": "1" }]);
});

test("after a failover, a datacenter that has missed an import's write does not execute its delete first", async (t) => {
  const { cluster, fill, urlOf } = await importStage(t);
  await fill({ old: "1" });
  await cluster.read(3, "old");
  const plan = [
    { action: "create", name: "new", value: "1", version: null, storedBytes: 0 },
    { action: "delete", name: "old", version: 1, storedBytes: 1 },
  ];
  const clients = [1, 2].map((id) => virtualClient(t, { endpoints: [urlOf(id)] }));
  cluster.intercept(({ from, to }) =>
    from === 3 || (from === 1 && to === 3) ? "lost" : "deliver",
  );
  await applyPlan(
    { txn: (txn) => clients.shift().txn(txn) },
    plan,
    plan.flatMap((step) => batchesOf([step])),
  );
  await virtualClock.sleep(100);
  assert.deepEqual([await cluster.local(3, "old"), await cluster.local(3, "new")], ["1", null]);
  cluster.intercept(null);
  assert.deepEqual([await cluster.read(3, "old"), await cluster.local(3, "new")], [null, "1"]);
});

test("even a full transaction checks the first key of the next one", async () => {
  const last = { ...steps(1, "delete", 1)[0], name: "z".repeat(1_024) };
  for (const writes of [
    steps(1_024, "update", 1, "v"),
    steps(4, "update", 1, "v".repeat(MIB - 400)),
  ]) {
    const sent = await transactionsOf([...steps(512, "same", 1), ...writes, last]);
    assert.ok(sent.length > 1);
    for (const [at, { commands }] of sent.slice(1).entries())
      assert.ok(sent[at].checks.some(({ key }) => key === commands[0].key));
  }
});

test("large stored values split an import only if it is not atomic anyway, or with --split", () => {
  const undoable = (plan, split = false) => batchesOf(plan, split).map(isUndoable);
  for (const large of [steps(70, "delete", MIB), steps(70, "update", MIB, "")]) {
    assert.deepEqual(undoable(large), [false]);
    assert.deepEqual(undoable(large, true), Array(5).fill(true));
    assert.deepEqual(undoable(large.slice(0, 59), true), [true]);
    assert.deepEqual(
      new Set(undoable([...large, ...steps(443, "create", 0, "v")])),
      new Set([true]),
    );
  }
});

test("the checks of unchanged keys load a bounded size, and prefer small values", async () => {
  const [{ checks }] = await transactionsOf([
    ...steps(500, "same", MIB),
    { ...steps(1, "same", 1)[0], name: "z" },
    ...steps(1, "delete", 1),
  ]);
  assert.deepEqual([checks.length, checks[0].key], [61, "z"]);
});

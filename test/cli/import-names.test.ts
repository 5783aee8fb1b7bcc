/** An import refuses a prefix that also selects a folder's neighbours, and advises what works. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exportHeader } from "../../admin/formats/export-frames.ts";
import { readImport } from "../../console/screens/keys/read-import.ts";
import { DAY_MS, importStage } from "./import-stage.ts";

const linesOf = (...entries: object[]) =>
  entries.map((entry) => `${JSON.stringify({ value: "new", ...entry })}\n`).join("");

for (const neighbour of ["0/plan", "0"]) {
  const input = linesOf({ key: `tenants/1${neighbour}` }, { key: "tenants/1/plan" });

  for (const mode of ["--overwrite", "--overwrite --split"])
    test(`--strip-prefix tenants/1 ${mode} needs --allow splitsName for tenants/1${neighbour}`, async (t) => {
      const { run, fill, stored } = await importStage(t);
      const other = `tenants/2${neighbour}`;
      await fill({ [other]: "old" });
      const words = `import - --strip-prefix tenants/1 --prefix tenants/2 ${mode}`;
      const { code, stderr } = await run(words, { input });
      assert.deepEqual([code, await stored()], [3, { [other]: "old" }]);
      assert.match(stderr, /--strip-prefix ends within a name.*"tenants\/10/);
      assert.equal((await run(`${words} --allow splitsName`, { input })).code, 0);
      assert.deepEqual(await stored(), { "tenants/2/plan": "new", [other]: "new" });
    });

  test(`the console does not remove tenants/1 from tenants/1${neighbour}`, async ({ signal }) => {
    const options = { signal, mayWrite: () => true, stripPrefix: "tenants/1", prefix: "tenants/2" };
    await assert.rejects(readImport(new Blob([input]), options), /ends within a name.*tenants\/10/);
  });
}

test("--strip-prefix may end within the names of keys if it names no folder", async (t) => {
  const { run, stored } = await importStage(t);
  const input = linesOf({ key: "session1" });
  await run("import - --strip-prefix session --prefix old/", { input });
  assert.deepEqual(await stored(), { "old/1": "new" });
});

for (const [flags, isAdvised] of [
  ["--overwrite", true],
  ["--overwrite --prune", false],
  ["--strict-source", false],
] as const)
  test(`with ${flags}, an incomplete file is refused ${isAdvised ? "with" : "without"} the advice of --allow-incomplete`, async (t) => {
    const { run } = await importStage(t);
    for (const input of [
      exportHeader(0) + linesOf({ key: "a" }),
      JSON.stringify({ header: {}, kvs: [{ key: "YQ==", value: "MQ==" }], more: true, count: 2 }),
      JSON.stringify({ header: {}, kvs: [{ key: "YQ==" }] }),
    ]) {
      const { code, stderr } = await run(`import - --prefix app/ ${flags}`, { input });
      assert.deepEqual([code, stderr.includes("--allow-incomplete")], [2, isAdvised], stderr);
    }
  });

test("without the header a TTL restarts, and it ends only if lease and ttlMs are both removed", async (t) => {
  const { run, client } = await importStage(t);
  const input = linesOf(
    { key: "filtered", lease: "0".repeat(32), ttlMs: DAY_MS },
    { key: "withoutLease", ttlMs: DAY_MS },
    { key: "withoutBoth" },
  );
  await run("import -", { input });
  const expires = async (key: string) => (await client.get(key)).lease !== undefined;
  assert.deepEqual(await Promise.all(["filtered", "withoutLease", "withoutBoth"].map(expires)), [
    true,
    true,
    false,
  ]);
});

test("--prefix is not doubled for its own export without --allow doubledPrefix", async (t) => {
  const { run, stored } = await importStage(t);
  const input = linesOf({ key: "app/a" }, { key: "app/b" });
  const { code, stderr } = await run("import - --prefix app/", { input });
  assert.deepEqual([code, await stored()], [3, {}]);
  assert.match(stderr, /--strip-prefix.*--allow doubledPrefix/s);
  assert.equal((await run("import - --prefix app/ --allow doubledPrefix", { input })).code, 0);
});

test("--prefix may begin some keys of a file", async (t) => {
  const { run } = await importStage(t);
  const input = linesOf({ key: "b" }, { key: "app/a" });
  assert.equal((await run("import - --prefix app/", { input })).code, 0);
});

test("the refusal of --prune names only what is missing", async (t) => {
  const { run } = await importStage(t);
  assert.match((await run("import - --prune --prefix app/")).stderr, /needs --overwrite$/m);
  assert.match((await run("import - --prune --overwrite")).stderr, /needs a --prefix that/);
});

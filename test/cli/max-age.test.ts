/** `--max-age` of `epoxy get` and `epoxy list`, at a test server. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { testServer } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";

test("get and list take a bound in seconds, and --json says how they were served", async (t) => {
  const { url } = await testServer(t);
  const at = (...args: string[]) => runCli([...args, "--api", url]);
  const json = async (...args: string[]) => JSON.parse((await at(...args, "--json")).stdout);
  await at("put", "a/1", "v");
  const entry = { key: "a/1", value: "v", version: 1 };
  const page = { entries: [entry], cursor: null };
  await until(
    "the read is local",
    async () => (await json("get", "a/1", "--max-age", "3600")).read === "local",
  );
  for (const [seconds, read] of [
    ["3600", "local"],
    ["0", "linearizable"],
  ] as const) {
    assert.deepEqual(await json("get", "a/1", "--max-age", seconds), { ...entry, read });
    assert.deepEqual(await json("list", "a/", "--max-age", seconds), { ...page, read });
    assert.deepEqual(await json("get", "a/", "--prefix", "--max-age", seconds), { ...page, read });
  }
  assert.deepEqual(await json("list", "a/"), page);
  assert.equal((await at("list", "a/", "--count-only", "--max-age", "0.5")).stdout, "1\n");
  assert.equal((await at("get", "absent", "--max-age", "1")).code, 3);
  for (const command of ["get", "list"]) {
    for (const wrong of [["3601"], ["2h"], [""], ["1", "--read", "local"]]) {
      const { code, stderr } = await at(command, "a/1", "--max-age", ...wrong);
      assert.deepEqual([code, stderr.includes("--max-age")], [2, true], stderr);
    }
  }
});

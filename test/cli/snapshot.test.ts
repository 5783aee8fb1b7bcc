/** `epoxy export` at a datacenter without a quorum, and `epoxy watch --batch` from its position. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { adminToken } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";
import { keyLinesOf } from "./import-stage.ts";
import { laggingCluster, runAt } from "./lagging-cluster.ts";

test("with a partitioned datacenter, and a healthy one", async (t) => {
  const { folder, healthy, behind } = await laggingCluster(t);
  const client = steadyClient({ endpoints: [healthy], token: adminToken });
  t.after(() => client.close());
  const watch = (...args) =>
    runCli(["--api", healthy, "watch", "--batch", ...args], { env: { EPOXY_TOKEN: adminToken } });
  const write = (keys) =>
    client.txn({ checks: [], commands: keys.map((key) => ({ kind: "set", key, value: "1" })) });
  await write(Array.from({ length: 70 }, (_, i) => `a/${i}`));

  await t.test("a snapshot has the keys of a list, and is stale only on request", async () => {
    const { code, stdout, stderr } = await runAt([behind, healthy], "export");
    assert.deepEqual(
      [code, keyLinesOf(stdout)],
      [0, keyLinesOf((await runAt([healthy], "export", "--no-snapshot")).stdout)],
    );
    assert.match(stderr, /^72 keys at position \S+\n$/);
    const [strict, local] = await Promise.all(
      [[], ["--read", "local"]].map((more) => runAt([behind], "export", ...more)),
    );
    assert.deepEqual(
      [strict.code, keyLinesOf(strict.stdout), keyLinesOf(local.stdout)],
      [4, "", '{"key":"early","value":"1"}\n'],
    );
  });

  await t.test(
    "a command gets the next transaction in one run, and can retry all of it",
    async () => {
      const { position } = JSON.parse((await runAt([healthy], "export", "a/", "--json")).stderr);
      await write(["a/1", "a/2", "b"]);
      const file = join(folder, "batch");
      const { code, stderr } = await watch(
        "a/",
        "--after",
        position,
        "--",
        "sh",
        "-c",
        'cat > "$0"; exit 7',
        file,
      );
      const keys = readFileSync(file, "utf8")
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line).data.key);
      assert.deepEqual([code, keys], [7, ["a/1", "a/2"]]);
      assert.match(stderr, new RegExp(`on a batch.*--after ${position} to retry`));
    },
  );

  await t.test("--batch needs a prefix and a command", async () => {
    for (const args of [["a/"], ["--key", "a", "--", "true"]])
      assert.match((await watch(...args)).stderr, /--batch'? (needs|cannot)/);
  });
});

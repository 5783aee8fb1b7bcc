/** `epoxy import --if-absent` against real servers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

async function served(t) {
  const { apiUrl } = (await servedCluster(t)).places[0];
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  const run = (entries: readonly object[], ...options: string[]) => {
    const input = entries.map((entry) => JSON.stringify(entry)).join("\n");
    return runCli(["import", "-", "--api", apiUrl, ...options], { env: { EPOXY_TOKEN: adminToken }, input });
  };
  return { client, run };
}

test("missing keys are written although the existing values exceed the results of one request", async (t) => {
  const { client, run } = await served(t);
  const entries = (count: number, value: string) => Array.from({ length: count }, (_, i) => ({ key: `tenant/${i}`, value }));
  const large = "x ".repeat(50_000);
  assert.equal((await run(entries(40, large))).code, 0);
  assert.deepEqual(await run(entries(52, "{}"), "--if-absent"), {
    code: 0,
    stdout: "12 keys written, 40 were there already\n",
    stderr: "",
  });
  assert.deepEqual([(await client.get("tenant/0"))?.value === large, (await client.get("tenant/51"))?.value], [true, "{}"]);
});

test("the last value of a repeated key counts, with and without --if-absent", async (t) => {
  const { client, run } = await served(t);
  for (const [key, options] of [
    ["mode/é", ["--if-absent"]],
    ["mode/b", []],
  ] as const) {
    const inBase64 = { base64: Buffer.from(key).toString("base64") };
    const entries = [
      { key, value: "first" },
      { key: inBase64, value: "last" },
      { key, value: "left out", lease: "0".repeat(32) },
    ];
    const { stdout, stderr } = await run(entries, ...options);
    assert.equal((await client.get(key))?.value, "last");
    assert.doesNotMatch(stdout, /already/);
    assert.match(stderr, /The file repeats a key once\. The last value counts\./);
  }
});

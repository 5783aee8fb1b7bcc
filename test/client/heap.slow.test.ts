/** Whatever collects keys fails with an error before V8 aborts a process whose heap is full. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { spawnCli, startStub } from "../cli/api-stub.ts";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";

const value = "x".repeat(1_000_000);

test("a snapshot, a cache and a history fail with tooLarge, but garbage does not make them fail", async (t) => {
  const { apiUrl } = (await servedCluster(t)).places[0];
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken, timeoutMs: 60_000 });
  t.after(() => client.close());
  for (let i = 0; i < 32; i++) await client.put(`${i < 7 ? "fits" : "more"}/${i}`, value);
  for (let i = 0; i < 24; i++) await client.put("versions", value);
  const program = `
    import { createClient } from ${JSON.stringify(new URL("../../epoxy-client/src/client.ts", import.meta.url).href)};
    const client = createClient({ endpoints: ["${apiUrl}"], token: "${adminToken}", timeoutMs: 60000 });
    // The program's own data leaves room for about 20 values, so that the cluster needs few.
    globalThis.ballast = [];
    const { getHeapStatistics } = await import("node:v8");
    gc();
    while (getHeapStatistics().used_heap_size < 66 * 2 ** 20) ballast.push(Array(1e5).fill(0));
    const report = ({ code, details }) => console.log(code, details.heapMib);
    const count = async () => (await client.snapshot({ prefix: "fits/" })).entries.length;
    await client.snapshot().catch(report);
    await client.cache("").catch(report);
    console.log(await count(), await count(), await count());
    let error;
    const cache = await client.cache("fits/", { error: (given) => (error = given) });
    await client.history("versions", { limit: 24 }).catch(report);
    const value = cache.get("fits/0").value;
    for (let i = 100; error === undefined; i++) await client.put("fits/" + i, value);
    report(error);
    console.log(cache.get("fits/1").value.length);
    await client.close();`;
  const { stdout } = await promisify(execFile)(process.execPath, [
    "--max-old-space-size=96",
    "--expose-gc",
    "--import=tsx",
    "--input-type=module",
    "-e",
    program,
  ]);
  const refused = "tooLarge 96\n";
  assert.equal(stdout, `${refused}${refused}7 7 7\n${refused}${refused}1000000\n`);
});

test("an import that does not fit is refused before it writes", async (t) => {
  const stub = await startStub(() => ({ status: 500 }));
  t.after(() => stub.close());
  const entries = (count: number, value: string) =>
    Array.from({ length: count }, (_, i) => JSON.stringify({ key: `k${i}`, value }));
  for (const [input, flags, message] of [
    [entries(66, value).join("\n"), ["--split"], /the source does not fit/],
    [`[${entries(400_000, "v.").join()}]`, [], /line 1: the JSON value does not fit.*jq/],
  ]) {
    const { code, stderr } = await spawnCli(["import", "-", "--api", stub.url, ...flags], {
      input,
      env: { NODE_OPTIONS: "--max-old-space-size=64" },
    });
    assert.match(stderr, message);
    assert.match(stderr, /heap of 64 MiB.*--max-old-space-size=128/);
    assert.equal(code, 2);
  }
  assert.deepEqual(stub.seen, []);
});

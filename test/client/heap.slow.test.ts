/** Whatever collects keys fails with an error before V8 aborts a process whose heap is full. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { spawnCli } from "../cli/api-stub.ts";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";

const NODE_OPTIONS = "--max-old-space-size=96";
const value = "x".repeat(1_000_000);

async function served(t) {
  const { apiUrl } = (await servedCluster(t)).places[0];
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken, timeoutMs: 60_000 });
  t.after(() => client.close());
  return { apiUrl, client };
}

test("a snapshot, a cache and a history fail with tooLarge, but garbage does not make them fail", async (t) => {
  const { apiUrl, client } = await served(t);
  for (let i = 0; i < 100; i++) await client.put(`${i < 45 ? "fits" : "more"}/${i}`, value);
  for (let i = 0; i < 45; i++) await client.put("versions", value);
  const program = `
    import { createClient } from ${JSON.stringify(new URL("../../epoxy-client/src/client.ts", import.meta.url).href)};
    const client = createClient({ endpoints: ["${apiUrl}"], token: "${adminToken}", timeoutMs: 60000 });
    const report = ({ code, details }) => console.log(code, details.heapMib);
    const count = async () => (await client.snapshot({ prefix: "fits/" })).entries.length;
    await client.snapshot().catch(report);
    await client.cache("").catch(report);
    console.log(await count(), await count(), await count());
    let error;
    const cache = await client.cache("fits/", { error: (given) => (error = given) });
    await client.history("versions", { limit: 45 }).catch(report);
    const value = cache.get("fits/0").value;
    for (let i = 100; error === undefined; i++) await client.put("fits/" + i, value);
    report(error);
    console.log(cache.get("fits/1").value.length);
    await client.close();`;
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ["--import", "tsx", "--input-type=module", "-e", program],
    { env: { ...process.env, NODE_OPTIONS } },
  );
  const refused = "tooLarge 96\n";
  assert.equal(stdout, `${refused}${refused}45 45 45\n${refused}${refused}1000000\n`);
});

test("an import that does not fit is refused before it writes", async (t) => {
  const { apiUrl, client } = await served(t);
  const entries = (count: number, value: string) =>
    Array.from({ length: count }, (_, i) => JSON.stringify({ key: `k${i}`, value }));
  for (const [input, flags, message] of [
    [entries(100, value).join("\n"), ["--split"], /the source does not fit/],
    [`[${entries(600_000, "v.").join()}]`, [], /line 1: the JSON value does not fit.*jq/],
  ]) {
    const { code, stderr } = await spawnCli(["import", "-", "--api", apiUrl, ...flags], {
      input,
      env: { NODE_OPTIONS, EPOXY_TOKEN: adminToken },
    });
    assert.match(stderr, message);
    assert.match(stderr, /heap of 96 MiB.*--max-old-space-size=192/);
    assert.equal(code, 2);
  }
  assert.equal(await client.count({ read: "linearizable" }), 0);
});

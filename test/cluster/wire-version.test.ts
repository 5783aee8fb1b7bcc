import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { postedPaths } from "../support/builds/paths.ts";
import { startCluster } from "../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

test("servers and workers of this build post only version 2, from their first contact to the console's views", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-builds-"));
  const builds = join(folder, "builds");
  writeFileSync(builds, "");
  const hook = new URL("../support/builds/hook.mjs", import.meta.url).href;
  const cluster = await startCluster({
    env: { NODE_OPTIONS: `--import ${hook}`, EPOXY_TEST_BUILDS: builds },
  });
  t.after(async () => {
    await cluster.end();
    rmSync(folder, { recursive: true, force: true });
  });
  const api = cluster.api(2);
  await api.request("PUT", "/v1/kv/k", { body: "v" });
  await api.request("GET", "/v1/kv?read=linearizable");
  const views = {
    "/console/overview": ({ own }) => own !== null,
    "/console/key/datacenters?key=k": ({ status }) => status === "read",
    "/console/instances/1.1": ({ error }) => error === null,
  };
  for (const [path, hasResponded] of Object.entries(views))
    await eventually(`all datacenters respond for ${path}`, hangTimeoutMs, async () => {
      const { datacenters } = JSON.parse((await api.request("GET", path)).text);
      return datacenters.filter(hasResponded).length === 3;
    });
  assert.deepEqual([...new Set(postedPaths(builds))], ["/v2/epoxy/message"]);
});

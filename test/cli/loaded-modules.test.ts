/** Most of a short command's CPU time goes to loading modules, so these tests count them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { distIsCurrent } from "../../scripts/build.mjs";
import { testServer } from "../support/served-cluster.ts";
import { spawnCli } from "./api-stub.ts";

const preload = fileURLToPath(new URL("../support/list-modules.cjs", import.meta.url));
const FILES_MAX = 40;

for (const line of [
  "get k",
  "put k v",
  "cas k --expect v --value w",
  "list",
  "lock l true",
  "health",
])
  test(`epoxy ${line} loads few files, and neither undici nor TLS`, async (t) => {
    assert.ok(distIsCurrent(), "dist/ is out of date: run npm run build");
    const { url } = await testServer(t);
    await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v" });
    const { code, stderr } = await spawnCli(line.split(" "), {
      env: { EPOXY_API: url, NODE_OPTIONS: `--require ${JSON.stringify(preload)}` },
    });
    assert.equal(code, 0, stderr);
    const loaded = JSON.parse(stderr.split("\n").at(-1));
    const packages = loaded.flatMap((each) => /.*node_modules\/([^/]+)/.exec(each)?.[1] ?? []);
    assert.deepEqual(
      new Set(packages),
      new Set(["commander", "damerau-levenshtein", "eventsource-parser"]),
    );
    assert.deepEqual(
      loaded.filter((each) => /^node:(tls|internal\/deps\/undici)/.test(each)),
      [],
    );
    const files = loaded.filter((each) => each.startsWith("file:"));
    assert.ok(files.length <= FILES_MAX, `${files.length} files:\n${files.join("\n")}`);
  });

/** Runs the commands of "Copy as curl" in a shell. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { curlCommands } from "../../console/screens/key/curl.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { freePort } from "../support/ports.ts";
import { noNginx, startNginx } from "../support/proxies.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";

const skip = spawnSync("curl", ["--version"]).status === 0 ? false : "curl is missing";

test("the commands read and write any key, and keep its lease", { skip }, (t) =>
  checkCommands(t, async (apiUrl) => apiUrl),
);

test(
  "the commands reach the same key through nginx with a path prefix",
  { skip: skip || noNginx },
  (t) =>
    checkCommands(t, async (apiUrl) => {
      const port = await freePort();
      await startNginx(
        t,
        port,
        `server { listen 127.0.0.1:${port}; location /epoxy/ { proxy_pass ${apiUrl}/; } }`,
      );
      return `http://127.0.0.1:${port}/epoxy`;
    }),
);

async function checkCommands(t, exposed: (apiUrl: string) => Promise<string>) {
  const [{ apiUrl }] = (await servedCluster(t)).places;
  const consoleUrl = await exposed(apiUrl);
  const client = createClient({ endpoints: [apiUrl], token: adminToken });
  const cwd = mkdtempSync(join(tmpdir(), "epoxy-curl-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  t.after(() => client.close());
  const value = "a=b&c\r\n\0".repeat(20);
  writeFileSync(join(cwd, "value"), value);
  const env = { PATH: process.env["PATH"], EPOXY_TOKEN: adminToken };
  const run = async (command: string) =>
    (await promisify(execFile)("sh", ["-c", command], { cwd, env })).stdout;
  const { id: lease } = await client.lease({ ttlMs: 3_600_000 });
  for (const key of [
    "app/port",
    "user:a@b,c=d",
    "a//b",
    "é\u00a0",
    'it\'s "$HOME" `pwd` !\\\n',
    "[1-2]{a,b}?x#y%41+",
    ".",
    "..",
    "a/../b",
    "/a//",
    { base64: "/wAv" },
  ]) {
    const target = { apiUrl: consoleUrl, key, needsToken: true };
    const { read, write, inBody } = curlCommands({ ...target, version: null });
    assert.match(await run(write), /"version":1/, write);
    const output = await run(read);
    assert.equal(inBody ? JSON.parse(output).entries[0].value : output, value, read);
    assert.match(await run(curlCommands({ ...target, version: 1, lease }).write), /"version":2/);
    assert.match(
      await run(curlCommands({ ...target, version: 1 }).write),
      inBody ? /"ok":false/ : /preconditionFailed/,
    );
    assert.deepEqual(await client.get(key), { key, value, version: 2, lease });
  }
  rmSync(join(cwd, "value"));
  await assert.rejects(
    run(curlCommands({ apiUrl: consoleUrl, key: "a//b", needsToken: true, version: 2 }).write),
  );
  assert.equal((await client.get("a//b"))?.version, 2);
}

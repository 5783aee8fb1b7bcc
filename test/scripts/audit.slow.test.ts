/** The audit with the real npm, against a registry on loopback that has one advisory. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer, text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { gunzipSync } from "node:zlib";
import { temporaryFolder } from "../support/dev-process.ts";
import { repository, textOf } from "../support/doc-blocks.ts";

const { packages } = JSON.parse(textOf("package-lock.json"));

async function auditWithAdvisoryFor(t: TestContext, name: string) {
  const advisory = {
    id: 1,
    title: "A planted advisory",
    severity: "high",
    vulnerable_versions: "*",
  };
  let audited: Record<string, string[]> = {};
  const registry = createServer(async (request, response) => {
    if (request.method !== "POST") return response.writeHead(404).end("{}");
    audited = JSON.parse(gunzipSync(await buffer(request)).toString());
    response.end(JSON.stringify(name in audited ? { [name]: [advisory] } : {}));
  });
  await once(registry.listen(0, "127.0.0.1"), "listening");
  t.after(() => registry.close());
  const env = {
    PATH: process.env["PATH"],
    HOME: temporaryFolder(t),
    npm_config_registry: `http://127.0.0.1:${registry.address().port}`,
    npm_config_update_notifier: "false",
  };
  const child = spawn(process.execPath, ["scripts/audit.mjs"], {
    cwd: repository,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, "close")]);
  return { code, output, audited };
}

test("the audit covers every installed and bundled package, and ignores a test tool's advisory", async (t) => {
  const { code, output, audited } = await auditWithAdvisoryFor(t, "puppeteer-core");
  assert.equal(code, 0, output);
  for (const [path, { dev, version, name = path.split("node_modules/").at(-1) }] of Object.entries(
    packages,
  ))
    if (path !== "" && !dev) assert.ok(audited[name]?.includes(version), path);
  for (const bundle of ["console", "testing"]) {
    const licenses = textOf(`dist/${bundle}-bundle/licenses.txt`).split("\n----\n\n");
    const omitted = licenses.map((each) => each.split("\n")[0]).filter((name) => !audited[name]);
    assert.deepEqual(omitted, [], `add ${omitted} to BUNDLED in scripts/audit.mjs`);
  }
});

test("an advisory for a package of the console fails the audit", async (t) => {
  const { code, output } = await auditWithAdvisoryFor(t, "preact");
  assert.equal(code, 1);
  assert.match(output, /preact.*A planted advisory/s);
});

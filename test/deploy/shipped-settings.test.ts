/**
 * The variables with which each kind of installation runs a datacenter. Those in `settings-0.7.0/`
 * are what that release shipped, and an upgrade leaves them in place.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { parseEnv } from "node:util";
import { runCli } from "../cli/api-stub.ts";
import { configFolder } from "../support/certificates.ts";
import { textOf } from "../support/doc-blocks.ts";

/** Runs `epoxy config check`, which fails if a start would, on a generated folder of secrets. */
async function check(t: TestContext, path: string) {
  const out = join(configFolder(t, {}, {}).folder, "secrets");
  await runCli(["secrets", "generate", "--out", out, "paris=127.0.0.1"]);
  const env = parseEnv(textOf(path).replace(/\/etc\/epoxy\/secrets?\b/g, join(out, "paris")));
  return runCli(["config", "check", "--json"], { env });
}

for (const kind of ["systemd", "compose", "chart"])
  test(`the ${kind} settings of 0.7.0 start a server without a warning or a maximum age`, async (t) => {
    const { code, stdout, stderr } = await check(t, `test/deploy/settings-0.7.0/${kind}.env`);
    assert.deepEqual([code, stderr, JSON.parse(stdout).changesAgeMaxMs], [0, "", null]);
  });

test("a new installation keeps deleted and overwritten values for 30 days", async (t) => {
  const { stdout } = await check(t, "deploy/settings/epoxy.env");
  assert.equal(JSON.parse(stdout).changesAgeMaxMs, 30 * 86_400_000);
});

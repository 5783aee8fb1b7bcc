/** A backup that does not come to its end leaves nothing behind, and says so. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { runCli } from "./api-stub.ts";
import { begin } from "./partial-backup.ts";

test("a backup exits with 4 and leaves no file if its connection breaks", async (t) => {
  const { url, folder, args } = await begin(t, (response) => response.destroy());
  const { code, stderr } = await runCli(args);
  assert.equal(code, 4, stderr);
  assert.ok(stderr.includes(`the backup from ${url} broke off`), stderr);
  assert.match(stderr, /nothing of it was kept.*another datacenter/is);
  assert.deepEqual(readdirSync(folder), []);
});

test("a backup reports an unwritable file without waiting for a stalled datacenter", async (t) => {
  const { url } = await begin(t, () => undefined);
  const { code, stderr } = await runCli(["--api", url, "backup", "/none/file"]);
  assert.equal(code, 1);
  assert.match(stderr, /\/none\/file cannot be written: no such file/);
});

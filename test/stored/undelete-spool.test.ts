/**
 * An undelete resumes from the spool of an earlier build, which may have the only copy of its
 * values.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { undeleteAll } from "../../admin/bulk/undelete-all.ts";
import { openFileSpool } from "../../cli/commands/undelete-spool.ts";
import { withIo } from "../../cli/io.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

test("7154d42: a spooled batch is found and restored", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  for (const key of ["a/binary", "a/text"]) await client.put(key, "not from the spool");
  await client.deletePrefix("a/");
  const state = mkdtempSync(join(tmpdir(), "epoxy-stored-"));
  t.after(() => rmSync(state, { recursive: true }));
  const name = `${process.getuid()}/${cluster.replica(1).report().clusterId}/612f`;
  const folder = join(
    state,
    "epoxy",
    `undelete-${createHash("sha256").update(name).digest("hex").slice(0, 32)}`,
  );
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  copyFileSync(new URL("undelete-7154d42.spool", import.meta.url), join(folder, "batch.json"));

  const openSpool = (spool) =>
    withIo({ env: { XDG_STATE_HOME: state } }, () => openFileSpool(spool, () => {}));
  await undeleteAll({
    client,
    selection: { name: "a/", isPrefix: true, read: "linearizable" },
    openSpool,
    onProgress() {},
  });
  assert.deepEqual(
    [(await client.get("a/binary")).value, (await client.get("a/text")).value],
    [{ base64: "AP8=" }, "größer"],
  );
});

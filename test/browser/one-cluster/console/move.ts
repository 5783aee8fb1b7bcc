/** Copies and moves in the console, and the prefix of an import. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt, numbered, putAll } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { servedCluster } from "../../../support/served-cluster.ts";
import { cluster } from "../cluster.ts";

describe("the console's copies and moves", { skip: noBrowser }, () => {
  test("a folder moves after a preview, overwrites only on request, and leaves a lock", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await putAll(client, numbered("moving/old/", 300));
    await client.put("moving/old/<b>taken", "new");
    await client.put("moving/new/<b>taken", "old");
    await client.put("moving/old/job", "locked", {
      lease: await client.lease({ ttlMs: 3_600_000 }),
    });
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=moving/old/");
    await shown.press("Copy or move");
    await shown.confirm("Preview", "The prefixes overlap");
    await shown.fill("Destination", "moving/new/");
    await shown.confirm("Preview", "No key can be moved.");
    await shown.sees("moving/old/<b>taken", "dialog");
    await shown.fill("If a destination exists", "overwrite", "combobox");
    await shown.confirm("Preview", "301 keys will be moved page by page.");
    await shown.checkLooks("keys-move");
    await shown.confirm("Move 301 keys", "Moved 301 keys to moving/new/.");
    await shown.sees("1 key skipped: the source or the destination belongs to a lock");
    await shown.confirm("Close");
    await shown.sees("0 folders and 1 key");
    assert.equal((await client.get("moving/new/<b>taken")).value, "new");
    assert.equal(await client.count({ prefix: "moving/new/", read: "linearizable" }), 301);
  });

  test("a key with a lease moves on request, and keeps it", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await client.put("moving/session", "s", { lease: await client.lease({ ttlMs: 3_600_000 }) });
    const { lease } = await client.get("moving/session");
    const shown = await openConsole(t, cluster.api(1).url, "#/key?key=moving/session");
    await shown.press("Copy or move");
    await shown.fill("Destination", "moving/renamed");
    await shown.confirm("Preview", "has a lease, and may be a lock");
    await shown.page.click("dialog input[type=checkbox]");
    await shown.confirm("Preview", "1 key will be moved in one transaction.");
    await shown.confirm("Move 1 key", "Moved 1 key to moving/renamed.");
    await shown.checkLooks("key-moved");
    await shown.press("moving/renamed", "link");
    await shown.sees(lease);
    assert.equal(await client.get("moving/session"), null);
  });

  test("Enter shows the preview with its warnings, and a second Enter moves", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await putAll(client, ["moving/prod/gains", "moving/stg/loses", "moving/stg2/a", "moving/stg/"]);
    for (const key of ["moving/stg/gains", "moving/prod/loses"])
      await client.put(key, "v", { ttlMs: 3_600_000 });
    const entry = await openConsole(t, cluster.api(1).url, "#/key?key=moving/stg/");
    await entry.press("Copy or move");
    await entry.fill("Destination", "moving/prod/");
    await entry.confirm("Preview", "Only the key with the folder's name is moved.");
    const leases = await Promise.all(
      ["moving/stg/gains", "moving/prod/loses"].map(async (key) => (await client.get(key)).lease),
    );
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=moving/stg");
    await shown.press("Copy or move");
    await shown.fill("If a destination exists", "overwrite", "combobox");
    await shown.fill("Destination", "moving/prod");
    await shown.confirm("Preview", "so it also selects moving/stg2/");
    await shown.find("checkbox", "Include all such keys").click();
    await shown.page.keyboard.press("Enter");
    for (const text of ["a permanent destination gets the TTL", "the destination loses its TTL"])
      await shown.sees(`1 key with a warning: ${text}`, "dialog");
    await shown.checkLooks("keys-move-warnings");
    await shown.page.keyboard.press("Enter");
    await shown.sees("Moved 4 keys to moving/prod.");
    for (const lease of leases) await client.revokeLease(lease);
  });

  test("a token copies and imports only into its own prefix", async (t) => {
    const token = new Secret("a-token-for-two-prefixes");
    const tokens = [
      { scope: "read" as const, prefix: "shared/", token },
      { scope: "write" as const, prefix: "team/", token },
      { scope: "write" as const, token: new Secret("a-token-for-all-keys") },
    ];
    const { apiUrl } = (await servedCluster(t, { tokens })).places[0];
    const client = clientAt(t, apiUrl, "a-token-for-all-keys");
    await client.put("shared/theme", "dark");
    const shown = await openConsole(t, apiUrl, "#/keys?prefix=shared/", {
      token: "a-token-for-two-prefixes",
    });
    await shown.press("Copy or move");
    await shown.fill("Destination", "other/");
    await shown.confirm("Preview", "This token may not write the destination.");
    await shown.fill("Destination", "team/");
    await shown.press("Preview");
    await shown.confirm("Copy 1 key", "Copied 1 key to team/.");
    const folder = mkdtempSync(join(tmpdir(), "epoxy-console-"));
    t.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, "keys.jsonl"), '{"key":"port","value":"80"}\n');
    await shown.press("team/", "link");
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(
      join(folder, "keys.jsonl"),
    );
    await shown.sees("this token may not write its key port");
    await shown.fill("Prefix to add", "team/");
    await shown.sees("team/port", "dialog");
    await shown.confirm("Import 1 key", "Imported 1 key.");
    const { entries } = await client.list({ read: "linearizable" });
    assert.deepEqual(
      entries.map(({ key }) => key),
      ["shared/theme", "team/port", "team/theme"],
    );
  });
});

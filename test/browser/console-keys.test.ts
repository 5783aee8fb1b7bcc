/** What the console's dialogs for keys say before and after a change is true. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { noBrowser } from "../support/browser.ts";
import { clientAt, numbered, putAll } from "../support/console-client.ts";
import { openConsole } from "../support/console-page.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { purgedBeforeRestart } from "../support/purged-on-redis.ts";
import { adminToken, servedCluster, testServer } from "../support/served-cluster.ts";

const long = { ttlMs: 3_600_000 };

async function served(t) {
  const { url } = await testServer(t);
  const proxy = await startFaultyProxy(t, url, { prefix: "/epoxy" });
  return { client: clientAt(t, url), proxy, open: (hash) => openConsole(t, proxy.url, hash) };
}

async function chooseFile(t, shown, keys: readonly string[]) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-console-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "keys.jsonl");
  writeFileSync(file, keys.map((key) => `${JSON.stringify({ key, value: "new" })}\n`).join(""));
  await (await shown.page.waitForSelector("input[type=file]")).uploadFile(file);
}

/** Resolves once the lock is acquired, and holds it until the client is closed. */
function hold(client, name: string, options) {
  return new Promise((resolve, reject) =>
    client.lock(name, options, (held) => new Promise(() => resolve(held))).catch(reject),
  );
}

async function valuesOf(client, prefix = "") {
  const { entries } = await client.list({ prefix, read: "linearizable" });
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
}

describe("a held lock is named by", { skip: noBrowser }, () => {
  test("the dialogs that restore, edit or delete its key", async (t) => {
    const { client, open } = await served(t);
    await (await client.elect("jobs/mail", "first", { ...long, ordered: true })).release();
    await client.elect("jobs/mail", "second", { ...long, ordered: true });
    const shown = await open("#/key?key=jobs/mail&tab=history");
    await shown.press("Restore version 1");
    await shown.sees("the lock jobs/mail. Writing it can break the lock", "dialog");
    await shown.checkLooks("lock-restore");
    await shown.press("Cancel");
    await shown.press("Delete");
    await shown.sees("the lock jobs/mail. Deleting it can let another client", "dialog");
    await shown.press("Cancel");
    await shown.press("Value", "link");
    await shown.press("Edit");
    await shown.press("Review and save");
    await shown.sees("the lock jobs/mail. Writing it can break the lock", "dialog");
  });

  test("Delete prefix, which does not name a key with a TTL", async (t) => {
    const { client, open } = await served(t);
    await client.elect("jobs/mail", "paris", long);
    for (const owner of ["a", "b"]) await hold(client, "jobs/pool", { ...long, limit: 2, owner });
    await client.put("jobs/cache", "v", long);
    const shown = await open("#/keys?prefix=jobs/");
    await shown.press("Delete prefix");
    await shown.sees("This may break 2 locks.", "dialog");
    for (const name of ["jobs/mail", "jobs/pool"]) await shown.sees(name, "dialog");
    await shown.checkLooks("lock-delete-prefix");
  });

  test("the preview of a move that includes keys with a lease", async (t) => {
    const { client, open } = await served(t);
    await client.elect("jobs/mail", "paris", long);
    const shown = await open("#/keys?prefix=jobs/");
    await shown.press("Copy or move");
    await shown.fill("Destination", "tasks/");
    await shown.page.click("dialog input[type=checkbox]");
    await shown.confirm("Preview", "This may break 1 lock.");
    await shown.sees("jobs/mail", "dialog");
  });

  test("an import that overwrites, which keeps the key of a semaphore", async (t) => {
    const { client, open } = await served(t);
    await hold(client, "jobs/pool", { ...long, limit: 2 });
    const shown = await open("#/keys?prefix=jobs/");
    await shown.press("Import");
    await chooseFile(t, shown, ["jobs/pool", "jobs/plain"]);
    await shown.find("checkbox", "Overwrite keys that exist, except locks").click();
    await shown.confirm("Import 2 keys", "Imported 1 key. Skipped 1 key.");
    await shown.sees("jobs/pool", ".page-header ~ .warning");
    assert.equal((await client.get("jobs/pool")).value, "epoxy-semaphore:2");
  });
});

describe("keys that are written after the preview of a move", { skip: noBrowser }, () => {
  async function previewed(t, count: number) {
    const { client, open } = await served(t);
    await putAll(client, numbered("old/", count));
    const shown = await open("#/keys?prefix=old/");
    await shown.press("Copy or move");
    await shown.fill("Destination", "new/");
    await shown.fill("If a destination exists", "overwrite", "combobox");
    await shown.confirm("Preview", `${count} keys will be moved`);
    await putAll(client, ["old/added", "new/000"], "later");
    return { client, shown };
  }

  test("stop an atomic move until a new preview has shown them", async (t) => {
    const { client, shown } = await previewed(t, 2);
    await shown.confirm("Move 2 keys", "was written after the preview, so nothing was changed");
    assert.deepEqual(await valuesOf(client, "new/"), { "new/000": "later" });
    await shown.checkLooks("keys-move-outdated");
    await shown.confirm("Preview", "1 existing key will be overwritten.");
    await shown.confirm("Move 3 keys", "Moved 3 keys to new/. Overwrote 1 existing key.");
  });

  test("are skipped and named by a move in pages", async (t) => {
    const { client, shown } = await previewed(t, 300);
    await shown.confirm("Move 300 keys", "Moved 299 keys to new/.");
    await shown.sees("2 keys skipped: the source or the destination was written after the preview");
    assert.deepEqual(await valuesOf(client, "old/"), { "old/000": "v", "old/added": "later" });
    assert.equal((await client.get("new/000")).value, "later");
  });
});

describe("a retry after a lost response", { skip: noBrowser }, () => {
  async function retry(shown, proxy, button: string, result: string) {
    proxy.fault = (request) => (request === "POST /v1/proposals" ? "loseResponse" : "none");
    await shown.confirm(button, "The outcome is unknown");
    proxy.fault = () => "none";
    await shown.confirm(button, result);
  }

  test("of a move says that no key was left", async (t) => {
    const { client, proxy, open } = await served(t);
    await putAll(client, numbered("old/", 2));
    const shown = await open("#/keys?prefix=old/");
    await shown.press("Copy or move");
    await shown.fill("Destination", "new/");
    await shown.press("Preview");
    await retry(shown, proxy, "Move 2 keys", "attempt left no key to be moved to new/.");
  });

  test("of a delete and of an undelete says that no key was left", async (t) => {
    const { client, proxy, open } = await served(t);
    await putAll(client, numbered("old/", 3));
    const shown = await open("#/keys?prefix=old/");
    await shown.press("Delete prefix");
    await shown.fill("Type the prefix to confirm", "old/");
    await retry(shown, proxy, "Delete", "attempt left no key to be deleted.");
    await shown.press("Review or undelete them", "link");
    await retry(shown, proxy, "Undelete old/000", "restored");
    await shown.press("Undelete prefix");
    await shown.fill("Keys deleted since", "1h");
    await retry(shown, proxy, "Undelete", "attempt left no key to be restored.");
    assert.equal(await client.count({ prefix: "old/" }), 3);
  });
});

describe("the console", { skip: noBrowser }, () => {
  test("undeletes a purged key in the first minute of a server on Redis", async (t) => {
    const apiUrl = await purgedBeforeRestart(t, "app/theme", "dark");
    const shown = await openConsole(t, apiUrl, "#/keys?prefix=app/&show=deleted");
    await shown.confirm("Undelete app/theme", "restored");
    assert.equal((await clientAt(t, apiUrl).get("app/theme")).value, "dark");
  });

  test("stops polling a key, and offers no write, once its token is revoked", async (t) => {
    const [{ apiUrl }] = (await servedCluster(t)).places;
    await clientAt(t, apiUrl, adminToken).put("theme", "dark");
    const proxy = await startFaultyProxy(t, apiUrl, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url, "#/key?key=theme", { token: adminToken });
    await shown.sees("Live");
    await shown.page.setExtraHTTPHeaders({ authorization: "Bearer a-token-that-was-revoked" });
    proxy.cutStreams();
    await shown.sees("Stopped");
    await shown.page.waitForSelector(".page-header ~ [role=alert]");
    assert.deepEqual(
      await shown.buttons().then((all) => all.filter((name) => /Edit|Delete|TTL|move/.test(name))),
      [],
    );
    proxy.seen.length = 0;
    await sleep(5_000);
    assert.deepEqual(
      proxy.seen.filter((request) => request.includes("/v1/")),
      [],
    );
    await shown.checkLooks("key-token-revoked");
  });

  test("imports another folder's keys into the open one", async (t) => {
    const { client, open } = await served(t);
    const shown = await open("#/keys?prefix=staging/");
    await shown.press("Import");
    await chooseFile(t, shown, ["shop/db/host", "shop/theme"]);
    await shown.sees("keys outside the open folder staging/");
    await shown.checkLooks("keys-import-folder");
    await shown.confirm("Import into the open folder", "staging/db/host");
    await shown.confirm("Import 2 keys", "Imported 2 keys.");
    assert.deepEqual(Object.keys(await valuesOf(client)), ["staging/db/host", "staging/theme"]);
  });

  test("keeps the dialog open when its file picker is cancelled", async (t) => {
    const shown = await (await served(t)).open("#/keys");
    await shown.press("Import");
    await shown.page.waitForSelector("input[type=file]");
    await shown.page.$eval("input[type=file]", (input) =>
      input.dispatchEvent(new Event("cancel", { bubbles: true })),
    );
    await chooseFile(t, shown, ["theme"]);
    await shown.sees("The file has 1 key", "dialog");
  });

  test("leads from all deleted keys to the undelete of a folder", async (t) => {
    const { client, open } = await served(t);
    await putAll(client, ["shop/a", "shop/b", "mail/a"]);
    for (const prefix of ["shop/", "mail/"]) await client.deletePrefix(prefix);
    const shown = await open("#/keys?show=deleted");
    await shown.sees("Found 3 deleted keys");
    await shown.checkLooks("keys-deleted-folders");
    await shown.press("shop/", "link");
    await shown.confirm("Undelete prefix", "Undelete a prefix");
  });

  test("filters the changes that it has received", async (t) => {
    const { client, open } = await served(t);
    await client.put("gone", "v");
    const shown = await open("#/changes");
    await shown.sees("Live", "main .card");
    await client.delete("gone");
    await putAll(client, numbered("many/", 250));
    await shown.sees("251 events");
    await shown.press("Only deletes", "link");
    await shown.sees("gone", ".change-table");
    await shown.seesNo("many/");
  });

  test("links to the lock of a revoked lease", async (t) => {
    const { client, open } = await served(t);
    const { lease } = await client.elect("jobs/mail", "paris", long);
    const shown = await open(`#/leases?lease=${lease.id}`);
    await shown.press("Revoke");
    await shown.confirm("Revoke the lease", "The lease was revoked");
    await shown.checkLooks("lease-revoked");
    await shown.press("See who holds jobs/mail", "link");
    await shown.sees("No client holds this name");
  });

  test("saves a draft that was edited after a conflict", async (t) => {
    const { client, open } = await served(t);
    await client.put("theme", "dark");
    const shown = await open("#/key?key=theme");
    await shown.press("Edit");
    await shown.press("Review and save");
    await client.put("theme", "light");
    await shown.confirm("Save", "Conflict.");
    await shown.press("Back to the editor");
    await shown.confirm("Review and save", "only if the key still has version 2");
    await shown.confirm("Save");
    assert.equal((await client.get("theme")).version, 3);
  });

  test("keeps the draft of a new key after Escape", async (t) => {
    const shown = await (await served(t)).open("#/keys?prefix=config/");
    await shown.press("Create key");
    await shown.fill("Value", "a long text");
    await shown.page.keyboard.press("Escape");
    await shown.seesNo("Create a key");
    await shown.confirm("Create key", "Create a key");
    assert.equal(await shown.page.$eval("textarea", ({ value }) => value), "a long text");
  });

  test("refuses a missing or long name and a short TTL in its own words", async (t) => {
    const { client, open } = await served(t);
    await client.put("config/theme", "dark");
    const shown = await open("#/keys?prefix=config/");
    await shown.press("Create key");
    await shown.confirm("Create", "The key has only its folder's name");
    await shown.fill("Key", "k".repeat(1_025));
    await shown.confirm("Create", "The name has 1025 bytes, and a key has at most 1024");
    await shown.press("Cancel");
    await shown.press("theme", "link");
    await shown.press("Set TTL");
    await shown.fill("Delete the key after", "1s");
    await shown.confirm("Set the TTL", "from 2 seconds to 7 days");
  });

  test("shows the warning of an export as a warning", async (t) => {
    const { client, open } = await served(t);
    await client.put("worker", "up", { lease: await client.lease(long) });
    const shown = await open("#/keys");
    await (await shown.page.createCDPSession()).send("Browser.setDownloadBehavior", {
      behavior: "deny",
    });
    await shown.press("Export");
    await shown.press("Download");
    await shown.sees("an import skips such keys", ".page-header ~ .warning");
  });
});

/**
 * An open tab whose server changes: an upgrade, a restore, a revoked token, a purged tombstone. And
 * a server that does not vote.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Key } from "../../../../protocol/types.ts";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole } from "../../../support/console-page.ts";
import { startFaultyProxy } from "../../../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { set, textOf } from "../../../support/virtual-cluster.ts";
import { hangTimeoutMs } from "../../../support/wait.ts";

async function openBehindProxy(t, hash: string) {
  const { cluster, places } = await servedCluster(t);
  const proxy = await startFaultyProxy(t, places[0].apiUrl, { prefix: "/epoxy" });
  return { cluster, proxy, shown: await openConsole(t, proxy.url, hash, { token: adminToken }) };
}

describe("an open console whose server changes", { skip: noBrowser }, () => {
  test("a response of another shape, and a chunk that an upgrade has removed, break only their own part", async (t) => {
    const { shown, proxy } = await openBehindProxy(t, "#/keys");
    const replaced = {
      "/console/leases": "/console/session",
      "/console/read-import": "/console/removed.js",
    };
    proxy.rewrite = (url) =>
      Object.entries(replaced).find(([start]) => url.startsWith(start))?.[1] ?? url;
    await shown.press("Leases and locks", "link");
    await shown.sees("The console cannot show this view");
    await shown.press("Keys", "link");
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(
      fileURLToPath(import.meta.url),
    );
    await shown.sees("could not be loaded: check the connection, and reload the page", "dialog");
  });

  test("after a restore, and after its token was revoked, the tab says what to do", async (t) => {
    const { shown, proxy } = await openBehindProxy(t, "#/leases");
    await shown.sees("There are no leases");
    await shown.page.setExtraHTTPHeaders({ "epoxy-cluster": "0123456789abcdef" });
    await shown.sees("restored from a backup: reload the page");
    await shown.page.setExtraHTTPHeaders({ authorization: "Bearer a-token-that-was-revoked" });
    await shown.sees("reload the page to sign in again");
    // Each poll ends at its first refusal.
    proxy.seen.length = 0;
    await sleep(6_000);
    assert.deepEqual(proxy.seen, [...new Set(proxy.seen)]);
  });

  test("a key is read again until that succeeds", async (t) => {
    const { cluster, shown, proxy } = await openBehindProxy(t, "#/leases");
    await cluster.propose(1, set("key", "the value"));
    proxy.fault = (request) => (request.includes(" /v1/kv/") ? "loseResponse" : "none");
    await shown.page.evaluate(`location.hash = "#/key?key=key"`);
    await shown.page.waitForSelector(".page-header ~ [role=alert]");
    proxy.fault = () => "none";
    await shown.sees("the value");
  });

  test("a purged tombstone is not called a change of the key, and the history restores the value", async (t) => {
    const { cluster, shown } = await openBehindProxy(t, "#/changes");
    const key = "purged" as Key;
    await shown.sees("Live", "main .card");
    await cluster.propose(1, set(key, "the old value"));
    await cluster.propose(1, { kind: "delete", key });
    const editor = await openConsole(t, shown.page.url().split("/#")[0], "#/key?key=purged", {
      token: adminToken,
    });
    await editor.sees("The deletion is version 2");
    await editor.press("Create this key");
    await cluster.propose(1, { kind: "forget", key, version: 2 });
    await shown.press("Undelete purged");
    await shown.confirm("Undelete", "tombstone was purged");

    await editor.page.bringToFront();
    await editor.sees("Version\n–", ".facts");
    await editor.seesNo("after you began");
    await editor.press("History", "link");
    await editor.press("Restore version 1");
    await editor.confirm("Restore");
    assert.equal(
      textOf(await cluster.replica(1).read(key, "local", hangTimeoutMs)),
      "the old value",
    );
  });

  test("an export without a quorum fails, and saves nothing", async (t) => {
    const { cluster, shown } = await openBehindProxy(t, "#/keys");
    await cluster.propose(1, set("key", "old"));
    await shown.page.evaluate(
      `URL.createObjectURL = (blob) => { globalThis.saved = blob; return ""; }; HTMLAnchorElement.prototype.click = () => {}`,
    );
    await shown.press("Export");
    cluster.isolate(1);
    await shown.press("Download");
    await shown.page.waitForSelector("dialog [role=alert]");
    assert.equal(await shown.page.evaluate("globalThis.saved"), undefined);
  });

  test("a learner's console says what it cannot do, and polls a key only while it is suspended", async (t) => {
    const { cluster, places } = await servedCluster(t, {}, { voters: 2 });
    await cluster.join(3);
    await cluster.propose(1, set("key", "first"));
    const shown = await openConsole(t, places[2].apiUrl, "#/key?key=key", { token: adminToken });
    for (const text of ["This datacenter is a learner", "Live", "first"]) await shown.sees(text);
    await cluster.propose(1, set("key", "second"));
    await shown.sees("second");
    cluster.replica(3).setUnsafeStore("appendonly is off");
    await shown.sees("Polling");
    await cluster.propose(1, set("key", "third"));
    await shown.sees("third");
  });
});

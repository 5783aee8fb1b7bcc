/** The screen of one key. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { percentEncode } from "../../../../epoxy-client/src/core/bytes.ts";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt } from "../../../support/console-client.ts";
import { type ConsolePage, openConsole } from "../../../support/console-page.ts";
import { startFaultyProxy } from "../../../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { cluster } from "../cluster.ts";

const hashOf = (key, tab = "") => `#/key?key=${percentEncode(key, "key")}&tab=${tab}`;

const clientOf = (t, datacenter = 1) => clientAt(t, cluster.api(datacenter).url);

/** Types at the end of the editor's text. */
async function append({ page }: ConsolePage, text: string) {
  await page.bringToFront();
  await (await page.waitForSelector(".editor >>> .cm-content")).focus();
  await page.keyboard.down("Control");
  await page.keyboard.press("End");
  await page.keyboard.up("Control");
  await page.keyboard.type(text);
}

const editorHas = (shown: ConsolePage, text: string, within = "main") =>
  shown.until(
    text,
    `document.querySelector("${within} .editor")?.shadowRoot?.textContent.includes(${JSON.stringify(text)})`,
  );

/** A request searches for one second at most, so a stalled machine may need several. */
function seesWholeHistory(shown: ConsolePage) {
  const older = `[...document.querySelectorAll("main button")].find((button) => button.textContent === "Search older changes")`;
  return shown.until(
    "the whole history",
    `document.body.innerText.includes("The history is complete") || ${older}?.click()`,
  );
}

async function save(shown: ConsolePage) {
  await shown.press("Review and save");
  await shown.confirm("Save");
  await shown.seesNo("Review and save");
}

describe("editing a key in the console", { skip: noBrowser }, () => {
  test("two editors conflict: the second sees both values, keeps its draft, and overwrites", async (t) => {
    const client = clientOf(t);
    const key = "key-screen/config/limits";
    const json =
      '{"id":12345678901234567890,"retries":3,"retries":5,"regions":["eu","us"],"beta":true}';
    await client.put(key, json);
    const first = await openConsole(t, cluster.api(2).url, hashOf(key));
    const second = await openConsole(t, cluster.api(1).url, hashOf(key));
    await second.sees('"id": 12345678901234567890,\n  "retries": 3,\n  "retries": 5');
    await second.checkLooks("key");
    await second.press("Edit");
    await second.press("Format JSON");
    await append(second, "\nsecond");
    await second.page.keyboard.press("Tab");
    assert.equal(
      await second.page.evaluate("document.activeElement.textContent"),
      "Review and save",
    );
    await first.press("Edit");
    await append(first, " first");
    await first.press("Review and save");
    await first.confirm("Save anyway");
    assert.equal((await client.get(key)).value, `${json} first`);

    await second.press("All keys", "link");
    await second.sees("Keys", "main h1");
    await second.page.goBack();
    await second.sees("changed to version 2 after you began");
    await editorHas(second, "second");
    await second.checkLooks("key-editor");
    await second.press("Review and save");
    await second.confirm("Save anyway", "Conflict.");
    await second.page.keyboard.press("Enter");
    for (const text of ["} first", "second"]) await editorHas(second, text, "dialog");
    await second.checkLooks("key-conflict");
    assert.equal((await client.get(key)).version, 2);
    await second.confirm("Overwrite version 2");
    await second.seesNo("Review and save");
    assert.match(
      (await client.get(key)).value,
      /^\{\n {2}"id": 12345678901234567890,.*\n\}\nsecond$/s,
    );
  });

  test("a lost response is an unknown outcome, and the retry writes no second version", async (t) => {
    const client = clientOf(t);
    const key = "key-screen/lost";
    await client.put(key, "a");
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    proxy.fault = (request) => (request === "POST /v1/proposals" ? "loseResponse" : "none");
    const shown = await openConsole(t, proxy.url, hashOf(key));
    await shown.press("Edit");
    await append(shown, "b");
    await shown.press("Review and save");
    await shown.press("Save");
    await shown.sees("The outcome is unknown");
    await shown.seesNo("TLS");
    await shown.checkLooks("key-unknown-outcome");
    await shown.press("Back to the editor");
    await shown.press("Review and save");
    await shown.press("Save");
    await shown.sees("The outcome is unknown");
    // A retry that is refused must not discard the idempotency key of the attempts before it.
    proxy.fault = () => "none";
    await shown.page.setExtraHTTPHeaders({ "epoxy-timeout-ms": "not a number" });
    await shown.press("Retry");
    await shown.page.waitForSelector("dialog [role=alert]");
    await shown.page.setExtraHTTPHeaders({});
    await shown.confirm("Save");
    await shown.seesNo("Review and save");
    assert.deepEqual(
      [await client.get(key), proxy.idempotencyKeys.size],
      [{ key, value: "ab", version: 2 }, 1],
    );
  });

  test("markup, control characters and a megabyte stay text, and an edit keeps all other bytes and the lease", async (t) => {
    const client = clientOf(t);
    const { id: lease } = await client.lease({ ttlMs: 3_600_000 });
    const shown = await openConsole(t, cluster.api(1).url, "#/key");
    for (const [name, value, label, added] of [
      [
        "<img src=x>\u202e\n",
        "\ufeff<b>x</b>\r\n\0\x1b\n\u2028c\r",
        "\\ufeff<b>x</b>\\x0d\n\\x00\\x1b",
        "\nz",
      ],
      ["crlf", "a\r\nb\rc\r\n", "b\\x0dc", "\r\nz"],
      ["large", "0123456789 abcde".repeat(65_535), "Show more", "\nz"],
    ]) {
      const key = `key-screen/${name}`;
      await client.put(key, value, { lease });
      await shown.page.evaluate(`location.hash = ${JSON.stringify(hashOf(key))}`);
      await shown.sees(label);
      assert.equal(await shown.page.$("main :is(img, b)"), null);
      assert.ok(await shown.page.$(`main a[href="#/leases?lease=${lease}"]`));
      await shown.press("Edit");
      await append(shown, "\nz");
      await save(shown);
      const saved = await client.get(key);
      assert.ok(saved.value === value + added, JSON.stringify(saved.value.slice(-40)));
      assert.equal(saved.lease, lease);
    }
    await client.revokeLease(lease);
    await shown.sees("This key was deleted");
    shown.assertNoComplaints();
  });

  test("bytes that are not UTF-8 are uploaded, and edited as hex", async (t) => {
    const client = clientOf(t);
    const key = Buffer.from("key-screen/\xff", "latin1");
    const folder = mkdtempSync(join(tmpdir(), "epoxy-upload-"));
    t.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, "value"), Buffer.from([0xfe, 0x41]));
    const shown = await openConsole(t, cluster.api(1).url, hashOf(key));
    await shown.sees("key-screen/\\xff", "main h1");
    await shown.press("Create this key");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(join(folder, "value"));
    await editorHas(shown, "fe 41");
    await append(shown, " 0");
    await shown.press("Review and save");
    await shown.sees("hex in line 1 is not valid");
    await append(shown, "0");
    await save(shown);
    await shown.sees("000000  fe 41 00");
    assert.deepEqual((await client.get(key)).value, { base64: "/kEA" });
    await shown.press("Edit");
    await append(shown, "ff");
    await shown.press("Cancel");
    await shown.press("Discard");
    await shown.sees("000000  fe 41 00");
    await shown.checkLooks("key-hex");
  });
});

describe("a key's history and replicas in the console", { skip: noBrowser }, () => {
  test("a deleted key is restored from its history", async (t) => {
    const client = clientOf(t);
    const key = "key-screen/theme";
    const long = `${"light ".repeat(100)}end`;
    await client.put(key, long);
    await client.put(`${key}/below`, "");
    await clientOf(t, 2).put(key, "dark");
    const shown = await openConsole(t, cluster.api(1).url, hashOf(key));
    await shown.sees("dark", "main pre");
    await shown.press("Delete");
    await shown.sees("This deletes version 2");
    await shown.checkLooks("key-delete");
    await shown.confirm("Delete");
    await shown.sees("There is a folder with this name");
    await shown.checkLooks("key-deleted");
    await shown.press("Restore an earlier value", "link");
    await seesWholeHistory(shown);
    await shown.press("View version 1");
    await shown.sees("light end", "dialog");
    await shown.press("Close");
    await shown.press("Restore version 1");
    await editorHas(shown, "light end", "dialog");
    await shown.confirm("Restore");
    await shown.sees("4 Current");
    assert.equal((await client.get(key)).value, long);
    await seesWholeHistory(shown);
    await shown.sees("dc-2", "main tbody");
    await shown.sees("The change stream reaches back to");
    await shown.checkLooks("key-history");
  });

  test("older versions are searched on request, and new ones appear by themselves", async (t) => {
    const client = clientOf(t);
    const key = "key-screen/counter";
    await client.propose(
      Array.from({ length: 25 }, (_, i) => ({ kind: "set", key, value: `value ${i + 1}.` })),
    );
    const shown = await openConsole(t, cluster.api(1).url, hashOf(key, "history"));
    await shown.press("Search older changes");
    await seesWholeHistory(shown);
    // An idempotency key that names its hour is timestamped with the start of that hour.
    await client.put(key, "value 26.", {
      idempotencyKey: `${Math.floor(Date.now() / 3_600_000)}\tcounter`,
    });
    await shown.sees("value 26.");
    assert.match(
      await shown.page.$eval("[data-label=Time]", (cell) => cell.textContent),
      /^[\d-]+ \d\d:\d\d:\d\d \S+$/,
    );
    assert.equal((await shown.page.$$("main tbody tr")).length, 26);
  });

  test("each datacenter's value is shown, also while one is stopped", async (t) => {
    const key = "key-screen/everywhere";
    await clientOf(t).put(key, "the same");
    const shown = await openConsole(t, cluster.api(1).url, hashOf(key, "datacenters"));
    const allHaveIt = () =>
      shown.until(
        "three copies",
        `document.querySelector("main tbody")?.innerText.split("the same").length === 4`,
      );
    await allHaveIt();
    cluster.pause(3, "server");
    try {
      await shown.sees("Unreachable", "main tbody tr:last-child");
    } finally {
      cluster.resume(3, "server");
    }
    await allHaveIt();
    await clientOf(t, 3).get(key);
  });

  test("a read token for a prefix gets every view and the curl command, but no action", async (t) => {
    const token = "a-token-for-some-keys";
    const key = "team/a/port";
    const tokens = [
      { scope: "admin", token: new Secret(adminToken) },
      { scope: "read", prefix: "team/a/", token: new Secret(token) },
    ];
    const { places } = await servedCluster(t, { tokens });
    for (const [i, { apiUrl }] of places.entries())
      await clientAt(t, apiUrl, adminToken).put(key, `808${i}`);
    const shown = await openConsole(t, places[0].apiUrl, hashOf(key), { token });
    await shown.sees("8082");
    await shown.press("Hex", "link");
    await shown.sees("38 30 38 32");
    assert.deepEqual(
      await shown.page.$$eval("main button", (all) => all.map((each) => each.textContent)),
      ["Copy as curl", "Copy value", "Download value"],
    );
    await shown.press("Copy as curl");
    await shown.page.evaluate(
      `delete Navigator.prototype.clipboard; addEventListener("copy", () => (globalThis.copied = String(getSelection())))`,
    );
    await shown.press("Copy the read command");
    await shown.sees("Copied");
    assert.equal(
      await shown.page.evaluate("copied"),
      `curl -H "Authorization: Bearer $EPOXY_TOKEN" '${places[0].apiUrl}/v1/kv/${key}'`,
    );
    await shown.checkLooks("key-curl");
    await shown.press("Close");
    await shown.press("History", "link");
    await shown.sees("8080");
    await shown.seesNo("Restore");
    await shown.press("Datacenters", "link");
    await shown.sees("Up to date");
    await shown.checkLooks("key-datacenters");
    await shown.page.evaluate(`location.hash = ${JSON.stringify(hashOf("team/b/port"))}`);
    await shown.sees("may not read this key");
  });

  test("the dependency graph links to its instances", async (t) => {
    const key = "key-screen/contended";
    let instance = "";
    for (const datacenter of [1, 2, 1, 3, 1])
      ({ instance } = await clientOf(t, datacenter).put(key, "x"));
    const shown = await openConsole(t, cluster.api(1).url, hashOf(key, "dependencies"));
    await shown.page.waitForSelector(`.key-graph a[href="#/diagnostics?instance=${instance}"]`);
    await shown.page.waitForSelector(".key-graph .edge");
    await shown.checkLooks("key-dependencies");
  });
});

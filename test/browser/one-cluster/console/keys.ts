/** The console's Keys screen. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt, numbered, putAll } from "../../../support/console-client.ts";
import { type ConsolePage, openConsole } from "../../../support/console-page.ts";
import { startFaultyProxy } from "../../../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import { cluster } from "../cluster.ts";

const namesIn = ({ page }: ConsolePage) =>
  page.$$eval(".key-table a", (links) => links.map((link) => link.textContent));

async function confirmWithResult(
  shown: ConsolePage,
  button: string,
  result: string,
): Promise<void> {
  await shown.confirm(button);
  await shown.sees(result);
}

function folderFor(t): string {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-console-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

describe("the console's keys", { skip: noBrowser }, () => {
  test("folders, pages and searches have URLs, any key stays text, and the list follows writes", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await putAll(client, [
      ...numbered("browse/users/", 130),
      "browse/<b>bold\n",
      { base64: btoa("browse/\xff/x") },
      "browse/config/Theme",
    ]);
    await client.put("browse/large", "x".repeat(1024 * 1024));
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url, "#/keys?prefix=browse/");
    await shown.sees("3 folders and 2 keys");
    assert.deepEqual(await namesIn(shown), ["<b>bold\\n", "config/", "large", "users/", "\\xff/"]);
    await shown.sees("1 MiB");
    await client.delete("browse/config/Theme");
    await shown.seesNo("config/");
    await client.put("browse/session", "s", { ttlMs: (53 * 60 + 59) * 60_000 });
    await shown.sees("2 d 5 h", ".key-table");
    await shown.checkLooks("keys");
    await shown.press("\\xff/", "link");
    await shown.sees("0 folders and 1 key");
    await shown.press("browse/", "link");
    await shown.press("users/", "link");
    await shown.press("Next page", "link");
    await shown.sees("30 keys on this page");
    await shown.press("Previous page", "link");
    await shown.sees("100 keys on this page");
    await shown.press("Next page", "link");
    await shown.sees("30 keys on this page");
    await shown.page.reload();
    await shown.sees("129", ".key-table");
    await shown.press("browse/", "link");
    await shown.sees("users/", ".key-table");
    await shown.fill("Part of a key", "S/12", "searchbox");
    await shown.press("Search");
    await shown.sees("Found 10 keys");
    await shown.page.reload();
    await shown.sees("users/129");
    await shown.checkLooks("keys-search");
    assert.deepEqual(
      proxy.seen.filter((request) => request.includes("/v1/kv")),
      [],
      "no value is loaded, and nothing is counted",
    );
    await client.revokeLease((await client.get("browse/session")).lease);
  });

  test("a key is created only if absent, and a retry after an unknown outcome writes once", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await client.put("create/taken", "old");
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url, "#/keys?prefix=create/");
    await shown.press("Create key");
    await shown.fill("Key", "create/taken");
    await shown.fill("Value", "new");
    await shown.confirm("Create", "exists already");
    await shown.checkLooks("keys-create");
    assert.equal((await client.get("create/taken")).value, "old");
    proxy.fault = (request) => (request.startsWith("GET ") ? "none" : "loseResponse");
    await shown.fill("Key", "create/fresh");
    await shown.press("Create");
    await shown.sees("The outcome is unknown");
    proxy.fault = () => "none";
    await shown.confirm("Create", "Created create/fresh");
    await shown.sees("fresh", ".key-table");
    assert.equal((await client.get("create/fresh")).value, "new");
  });

  test("a prefix is exported, deleted after its name was typed, and imported again", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    const folder = folderFor(t);
    await putAll(client, [...numbered("move/many/", 1_100), "moved"]);
    await client.put("move/bytes", Uint8Array.of(255, 0));
    await client.put("move/control", "\x7f\n");
    const all = async () => {
      const entries = [];
      for await (const { key, value } of client.listAll({ prefix: "move/", read: "linearizable" }))
        entries.push({ key, value });
      return entries;
    };
    const before = await all();
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=move/");
    await (await shown.page.createCDPSession()).send("Browser.setDownloadBehavior", {
      behavior: "allow",
      downloadPath: folder,
    });
    await shown.press("Export");
    await shown.checkLooks("keys-export");
    await shown.confirm("Download", "Exported 1,102 keys");
    const file = join(folder, "epoxy-move.jsonl");
    await eventually(
      "the download",
      hangTimeoutMs,
      () => existsSync(file) && readFileSync(file, "utf8").split("\n").length === 1_105,
    );
    const lines = [
      '{"key":"move/bytes","value":{"base64":"/wA="}}',
      '{"key":"move/control","value":"\\u007f\\n"}',
    ];
    assert.deepEqual(readFileSync(file, "utf8").split("\n", 3).slice(1), lines);

    await shown.press("Delete prefix");
    await shown.sees("1,102 keys with the prefix move/");
    await shown.fill("Type the prefix to confirm", "move");
    assert.equal(await shown.page.$eval("dialog [type=submit]", (button) => button.disabled), true);
    await shown.checkLooks("keys-delete");
    await shown.fill("Type the prefix to confirm", "move/");
    await confirmWithResult(shown, "Delete", "Deleted 1,102 keys");
    await shown.sees("There are no keys here");
    assert.deepEqual([await all(), (await client.get("moved")).value], [[], "v"]);

    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(file);
    await confirmWithResult(shown, "Import 1,102 keys", "Imported 1,102 keys.");
    assert.deepEqual(await all(), before);
    shown.assertNoComplaints();
  });

  test("an import is checked whole, says what it cannot keep, and overwrites only on request", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    const folder = folderFor(t);
    await client.put("import/a", "old");
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=import/");
    const choose = async (name: string, content: string | Buffer) => {
      writeFileSync(join(folder, name), content);
      await (await shown.page.waitForSelector("input[type=file]")).uploadFile(join(folder, name));
    };
    await shown.press("Import");
    await choose(
      "broken",
      '{"key":"import/first","value":"1"}\n{"key":"import/second" "value":"2"}\n',
    );
    await shown.sees("line 2, column 24: comma expected");
    await choose("latin1", Buffer.from('{"key":"import/\xe9","value":""}', "latin1"));
    await shown.sees("line 1, column 16: it is not saved as UTF-8");
    await choose("truncated", gzipSync('{"key":"import/first","value":"1"}').subarray(0, 20));
    await shown.sees("its gzip data is truncated");
    await choose("large", gzipSync(`${" ".repeat(1024 * 1024)}\n`.repeat(33)));
    await shown.sees("more than 32 MiB");
    await choose("ambiguous", '[{"key":"import/a","value":"bmV3"}]');
    await shown.sees("Choose the format consul");
    await shown.page.select("dialog select", "consul");
    await shown.sees("The file has 1 key");
    const consul = ["a", "b"].map((name) => ({
      key: `import/${name}`,
      flags: 7,
      value: btoa("new"),
    }));
    const content = gzipSync(Buffer.from(`\ufeff${JSON.stringify(consul, null, 2)}`, "utf16le"));
    await choose("consul.json.gz", content);
    await shown.sees("The flags of 2 keys are not kept");
    await shown.checkLooks("keys-import");
    await confirmWithResult(
      shown,
      "Import 2 keys",
      "Imported 1 key. Left 1 existing key unchanged.",
    );
    assert.match(
      await shown.page.$eval(".notice.warning", ({ textContent }) => textContent),
      /another value for 1 key\..*import\/a$/,
    );
    const values = async () =>
      (await client.list({ prefix: "import/", read: "linearizable" })).entries.map(
        ({ value }) => value,
      );
    assert.deepEqual(await values(), ["old", "new"]);
    await shown.press("Import");
    await choose("consul.json.gz", content);
    await shown.find("checkbox", "Overwrite keys that exist, except locks").click();
    await shown.confirm("Import 2 keys", "Imported 2 keys.");
    assert.deepEqual(await values(), ["new", "new"]);
  });

  test("an import that overwrites skips the key of a leader", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await client.put("held/leader", "paris", { lease: await client.lease({ ttlMs: 3_600_000 }) });
    const file = join(folderFor(t), "held.jsonl");
    writeFileSync(file, '{"key":"held/leader","value":"1"}\n{"key":"held/plain","value":"2"}\n');
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=held/");
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(file);
    await shown.find("checkbox", "Overwrite keys that exist, except locks").click();
    await shown.confirm("Import 2 keys", "Imported 1 key. Skipped 1 key.");
    assert.equal((await client.get("held/leader")).value, "paris");
  });

  test("an import adds missing keys although the existing values exceed the results of one request", async (t) => {
    const [{ apiUrl }] = (await servedCluster(t, { tokens: [] })).places;
    const client = clientAt(t, apiUrl);
    for (const key of numbered("tenant/", 4)) await client.put(key, "x".repeat(1024 * 1024));
    const file = join(folderFor(t), "defaults.jsonl");
    writeFileSync(
      file,
      numbered("tenant/", 6)
        .map((key) => `${JSON.stringify({ key, value: "{}" })}\n`)
        .join(""),
    );
    const shown = await openConsole(t, apiUrl, "#/keys");
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(file);
    await confirmWithResult(
      shown,
      "Import 6 keys",
      "Imported 2 keys. Left 4 existing keys unchanged.",
    );
    assert.equal((await client.get("tenant/005")).value, "{}");
  });

  test("under many writes the stream is closed, and the page is loaded at most once a second", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const startMs = performance.now();
    const shown = await openConsole(t, proxy.url, "#/keys?prefix=busy/");
    await shown.sees("There are no keys here");
    await eventually("polling without a stream", hangTimeoutMs, async () => {
      await putAll(client, numbered("busy/all/", 500));
      return (
        (await shown.page.evaluate(
          'document.querySelector("main").innerText.includes("Polling")',
        )) && proxy.streams() === 0
      );
    });
    await client.put("busy/later", "v");
    await shown.sees("later", ".key-table");
    const loads = proxy.seen.filter((request) => request.startsWith("GET /console/keys")).length;
    assert.ok(loads <= 1 + (performance.now() - startMs) / 1_000, `${loads} requests`);
  });

  test("a search continues over many requests, and can be stopped; a listing omits a folder of tombstones", async (t) => {
    const { places } = await servedCluster(t, {}, { limits: { listNamesMax: 8 } });
    const client = clientAt(t, places[0].apiUrl, adminToken);
    await putAll(client, [...numbered("deleted/", 40), ...numbered("match/", 70)]);
    await client.deletePrefix("deleted/");
    const proxy = await startFaultyProxy(t, places[0].apiUrl, { prefix: "/epoxy" });
    proxy.fault = (request) => (/^GET \/console\/keys.*cursor=\w/.test(request) ? "hold" : "none");
    const shown = await openConsole(t, proxy.url, "#/keys?search=match", { token: adminToken });
    await eventually(
      "the search is stopped before the held request times out",
      hangTimeoutMs,
      async () => {
        await shown.sees("Found 8 keys");
        const stop = `const stop = document.querySelector("[aria-busy=true] + .actions button"); stop?.click(); stop !== null`;
        if (await shown.page.evaluate(`{ ${stop} }`)) return true;
        await shown.page.reload();
        return false;
      },
    );
    await shown.sees("Stopped. Found 8 keys");
    proxy.fault = () => "none";
    await shown.press("Continue");
    await shown.sees("Found 70 keys");
    assert.deepEqual(await namesIn(shown), numbered("match/", 70));
    await shown.press("Clear the search", "link");
    await shown.sees("1 folder and 0 keys");
    assert.deepEqual(await namesIn(shown), ["match/"]);
  });

  test("a token starts at its prefixes, and gets only the actions of its scope", async (t) => {
    const token = new Secret("a-token-for-two-prefixes");
    const tokens = [
      { scope: "read" as const, prefix: "shared/", token },
      { scope: "write" as const, prefix: "team/a/", token },
    ];
    const { places } = await servedCluster(t, { tokens });
    const shown = await openConsole(t, places[0].apiUrl, "", { token: "a-token-for-two-prefixes" });
    const actions = () =>
      shown.page.$$eval(".page-header button", (all) => all.map((button) => button.textContent));
    await shown.press("shared/", "link");
    await shown.sees("There are no keys here");
    assert.deepEqual(await actions(), ["Copy or move", "Export"]);
    await shown.press("All keys", "link");
    await shown.press("team/a/", "link");
    await shown.sees("There are no keys here");
    assert.deepEqual(await actions(), [
      "Delete prefix",
      "Copy or move",
      "Export",
      "Import",
      "Create key",
    ]);
    await shown.checkLooks("keys-empty");
    const file = join(folderFor(t), "keys.jsonl");
    writeFileSync(file, '{"key":"team/a/1","value":""}\n{"key":"shared/1","value":""}\n');
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(file);
    await shown.sees("this token may not write its key shared/1");
  });
});

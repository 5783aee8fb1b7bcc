/** Keys that look alike, and copying and searching a value. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt, putAll } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { servedCluster } from "../../../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";

async function served(t) {
  const [{ apiUrl }] = (await servedCluster(t, { tokens: [] })).places;
  return { apiUrl, client: clientAt(t, apiUrl) };
}

describe("the exact text of keys and values in the console", { skip: noBrowser }, () => {
  test("spaces at the end of a key and invisible characters are marked, and a new key keeps them after a warning", async (t) => {
    const { apiUrl, client } = await served(t);
    await putAll(client, [
      "al/host",
      "al/host ",
      "al/host\u00a0",
      "al/ho\u00adst",
      "al/host\u2060",
    ]);
    const shown = await openConsole(t, apiUrl, "#/keys?prefix=al/");
    await shown.sees("5 keys");
    const names = await shown.page.$$eval(".key-table a", (links) =>
      links.map((link) => link.textContent),
    );
    assert.deepEqual(names, ["host", "host\\x20", "host\\u00a0", "host\\u2060", "ho\\u00adst"]);
    await shown.press("Create key");
    await shown.fill("Key", "al/port ");
    await shown.sees("They are part of its name: al/port\\x20", "dialog");
    await shown.checkLooks("keys-hidden-characters");
    await shown.confirm("Create");
    assert.notEqual(await client.get("al/port "), null);
    await shown.press("host\\x20", "link");
    await shown.sees("al/host\\x20", "main h1");
    await shown.press("Delete");
    await shown.sees("Delete al/host\\x20", "dialog h2");
  });

  test("CRLF is shown as a line break, and the exact bytes are copied and downloaded", async (t) => {
    const { apiUrl, client } = await served(t);
    const value = '{\r\n    "a": "\u200b"\r\n}\r\n';
    await client.put("windows", value);
    const folder = mkdtempSync(join(tmpdir(), "epoxy-download-"));
    t.after(() => rmSync(folder, { recursive: true, force: true }));
    const shown = await openConsole(t, apiUrl, "#/key?key=windows");
    await shown.sees("Lines end with CRLF");
    assert.equal(
      await shown.page.$eval("main pre", (view) => view.textContent),
      '{\n  "a": "\\u200b"\n}\n',
    );
    const session = await shown.page.createCDPSession();
    await session.send("Browser.grantPermissions", {
      origin: apiUrl,
      permissions: ["clipboardReadWrite", "clipboardSanitizedWrite"],
    });
    await session.send("Browser.setDownloadBehavior", { behavior: "allow", downloadPath: folder });
    await shown.page.evaluate("globalThis.clipboard = navigator.clipboard");
    const isCopied = () =>
      shown.until(
        "the value on the clipboard",
        `(await clipboard.readText()) === ${JSON.stringify(value)}`,
      );
    await shown.press("Copy value");
    await isCopied();
    await shown.checkLooks("key-crlf");
    // A page that is served over plain HTTP has no Clipboard API.
    await shown.page.evaluate(
      `clipboard.writeText("other").then(() => delete Navigator.prototype.clipboard)`,
    );
    await shown.press("Copy value");
    await isCopied();
    await shown.press("Download value");
    const file = join(folder, "value");
    await eventually(
      "the download",
      hangTimeoutMs,
      () => existsSync(file) && readFileSync(file, "utf8") === value,
    );
  });

  test("text at the end of a long value is found in the view and in the editor", async (t) => {
    const { apiUrl, client } = await served(t);
    await client.put("long", Array.from({ length: 6_000 }, (_, i) => `opt_${i}: 1\n`).join(""));
    const shown = await openConsole(t, apiUrl, "#/key?key=long");
    const { page } = shown;
    await shown.press("Show all");
    await shown.sees("opt_5999", "main pre");
    await shown.press("Edit");
    await (await page.waitForSelector(".editor >>> .cm-content")).focus();
    const modifier = process.platform === "darwin" ? "Meta" : "Control";
    await page.keyboard.down(modifier);
    await page.keyboard.press("f");
    await page.keyboard.up(modifier);
    await page.waitForSelector(".editor >>> input[name=search]:focus");
    await page.keyboard.type("opt_5000");
    await page.keyboard.press("Enter");
    const match = `document.querySelector(".editor").shadowRoot.querySelector(".cm-searchMatch-selected")`;
    await shown.until(
      "the match",
      `${match}.closest(".cm-line").textContent.startsWith("opt_5000")`,
    );
    await shown.checkLooks("key-search");
  });
});

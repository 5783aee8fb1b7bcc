/**
 * `epoxy-client` in a browser. The page is the server's own, since a server refuses other origins
 * by default.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { noBrowser, openPage } from "../../support/browser.ts";
import { bundle, installPacked } from "../../support/client-package.ts";
import { browser, cluster } from "./cluster.ts";

/** Watches, writes over each kind of request, and returns what it saw. */
const program = `
import { createClient, fromWire } from "epoxy-client";

export async function main() {
  const client = createClient({ endpoints: [location.origin] });
  const events = [];
  const watching = (async () => {
    for await (const { event, data } of client.watch({ prefix: "page/", gapFirst: true })) {
      events.push(event === "gap" ? event : [event, data.key, data.value]);
      if (event === "gap") void write();
      if (event === "delete") return;
    }
  })();
  async function write() {
    await client.put("page/1", "one");
    await client.put("page/1", new Uint8Array([0, 255]));
    await client.delete("page/1");
  }
  await watching;
  await client.put("page-greeting", "hello from a page");
  const together = await Promise.all(Array.from({ length: 20 }, () => client.add("page-visits", 1)));
  const visits = await client.get("page-visits");
  await client.close();
  return { events, visits: visits.value, together: together.length, bytes: [...fromWire(events[2][2])] };
}`;

test("a page puts, gets and watches with the client", { skip: noBrowser }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-page-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  installPacked(folder);
  const made = await bundle(folder, program, {
    format: "iife",
    globalName: "program",
    platform: "browser",
  });
  const { page, complaints } = await openPage(browser, `${cluster.api(1).url}/`);
  const bytes = { base64: "AP8=" };
  assert.deepEqual(await page.evaluate(`${readFileSync(made, "utf8")}\nprogram.main()`), {
    events: ["gap", ["put", "page/1", "one"], ["put", "page/1", bytes], ["delete", "page/1", null]],
    visits: "20",
    together: 20,
    bytes: [0, 255],
  });
  assert.deepEqual(complaints(), []);
  await page.close();
  const written = await cluster.api(2).request("GET", "/v1/kv/page-greeting");
  assert.equal(written.text, "hello from a page");
});

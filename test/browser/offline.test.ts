import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { noBrowser, startBrowser } from "../support/browser.ts";

test("the tests' Chromium resolves only localhost, so it cannot report to its maker", {
  skip: noBrowser,
}, async (t) => {
  const server = createServer((_, response) => response.end("a page"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const browser = await startBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  const urlAt = (host) => `http://${host}:${server.address().port}/`;
  await page.goto(urlAt("127.0.0.1"));
  // Not a navigation, because Chromium's error page would probe the DNS with Google's name.
  const get = (host) =>
    page.evaluate(`fetch("${urlAt(host)}", { mode: "no-cors" }).then(() => true, () => false)`);
  // Without the flags, Chromium resolves the second name to loopback by itself.
  assert.deepEqual([await get("localhost"), await get("other.localhost")], [true, false]);
});

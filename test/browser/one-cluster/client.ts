/**
 * `epoxy-client` in a browser. The page is the server's own, since a server refuses other origins
 * by default.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createClient } from "../../../epoxy-client/src/client.ts";
import { noBrowser, openPage } from "../../support/browser.ts";
import { bundle, installPacked } from "../../support/client-package.ts";
import { until } from "../../support/wait.ts";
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

/** Twenty calls wait for one lock, which is more than the browser's six connections to a host. */
const locking = `
import { createClient } from "epoxy-client";

export async function main() {
  const client = createClient({ endpoints: [location.origin] });
  const increment = async ({ token }) => {
    const { value } = await client.get("page-lock-count");
    await client.put("page-lock-count", String(Number(value) + 1));
    return [Number(value), token];
  };
  const calls = Array.from({ length: 20 }, (_, nth) => client.lock("page-lock", { ordered: nth % 2 === 0 }, increment));
  const turns = await Promise.all(calls);
  await client.close();
  return turns;
}`;

/** Runs the program's `main` in a page of the first datacenter. */
async function runInPage(t, source: string) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-page-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  installPacked(folder);
  const made = await bundle(folder, source, {
    format: "iife",
    globalName: "program",
    platform: "browser",
  });
  const { page, complaints } = await openPage(browser, `${cluster.api(1).url}/`);
  const result = await page.evaluate(`${readFileSync(made, "utf8")}\nprogram.main()`);
  assert.deepEqual(complaints(), []);
  await page.close();
  return result;
}

test("a page puts, gets and watches with the client", { skip: noBrowser }, async (t) => {
  const bytes = { base64: "AP8=" };
  assert.deepEqual(await runInPage(t, program), {
    events: ["gap", ["put", "page/1", "one"], ["put", "page/1", bytes], ["delete", "page/1", null]],
    visits: "20",
    together: 20,
    bytes: [0, 255],
  });
  const written = await cluster.api(2).request("GET", "/v1/kv/page-greeting");
  assert.equal(written.text, "hello from a page");
});

test("a page's calls take turns at a lock with those of another datacenter", {
  skip: noBrowser,
}, async (t) => {
  const client = createClient({ endpoints: [cluster.api(2).url] });
  t.after(() => client.close());
  const increment = async ({ token }) => {
    const count = Number((await client.get("page-lock-count")).value);
    await client.put("page-lock-count", `${count + 1}`);
    return [count, token];
  };
  await client.put("page-lock-count", "0");
  const calls = await client.lock("page-lock", async () => {
    const others = Array.from({ length: 5 }, () => client.lock("page-lock", increment));
    const inPage = runInPage(t, locking);
    const hasAll = async () => (await client.lockStatus("page-lock")).waiters.length === 25;
    await Promise.race([inPage, until("all calls wait", hasAll)]);
    return [inPage, Promise.all(others)];
  });
  const byToken = (await Promise.all(calls)).flat().sort((a, b) => a[1] - b[1]);
  assert.deepEqual(
    byToken.map(([count]) => count),
    [...Array(25).keys()],
  );
  await client.delete("page-lock-count");
});

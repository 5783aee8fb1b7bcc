/**
 * `npm run screenshot` takes the README's picture of the console: three emulated regions under a
 * light load.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Browser } from "puppeteer-core";
import { type Client, createClient } from "../../epoxy-client/src/client.ts";
import { openPage, startBrowser } from "../support/browser.ts";
import { startCluster } from "../support/cluster.ts";

const file = fileURLToPath(new URL("../../docs/pictures/console.png", import.meta.url));
/** The charts are at least a minute wide. */
const LOAD_MS = 70_000;
const KEYS_PER_REGION = 400;
/** The window ends below the table of datacenters, which keeps the README short. */
const viewport = { width: 1_280, height: 832, deviceScaleFactor: 2 };

function keyOf(region: number, index: number): string {
  return `actors/${region}/${index % KEYS_PER_REGION}`;
}

async function createKeys(client: Client, region: number): Promise<void> {
  const writers = 10;
  await Promise.all(
    Array.from({ length: writers }, async (_, first) => {
      for (let i = first; i < KEYS_PER_REGION; i += writers) await client.put(keyOf(region, i), "");
    }),
  );
}

/**
 * Only overwrites keys. Each datacenter samples its key count at its own time, so the counts of a
 * growing store would differ.
 */
async function load(client: Client, region: number, signal: AbortSignal): Promise<void> {
  for (let index = 0; !signal.aborted; index++) {
    const key = keyOf(region, index);
    await client.put(key, crypto.randomUUID());
    for (let i = 0; i < 4; i++) await client.get(key, { maxAgeMs: 1_000 });
    await sleep(100 * Math.random());
  }
}

async function takePicture(browser: Browser, url: string, keyCount: number): Promise<void> {
  const { page, until } = await openPage(browser, url);
  await page.setViewport(viewport);
  await sleep(LOAD_MS);
  await until(
    `${keyCount} keys in all three datacenters`,
    `[...document.querySelectorAll("td[data-label=Keys]")].filter((cell) => cell.textContent.replace(/\\D/g, "") === "${keyCount}").length === 3`,
  );
  await page.screenshot({ path: file });
}

const [cluster, browser] = await Promise.all([startCluster({ wan: "CA,VA,EU" }), startBrowser()]);
const clients = [1, 2, 3].map((id) => createClient({ endpoints: [cluster.api(id).url] }));
try {
  await Promise.all(clients.map(createKeys));
  const done = new AbortController();
  const keyCount = clients.length * KEYS_PER_REGION;
  await Promise.all([
    ...clients.map((client, region) => load(client, region, done.signal)),
    takePicture(browser, `${cluster.api(1).url}/`, keyCount).finally(() => done.abort()),
  ]);
} finally {
  await Promise.all(clients.map((client) => client.close()));
  await browser.close();
  await cluster.end();
}

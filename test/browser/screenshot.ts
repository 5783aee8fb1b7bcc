/**
 * `npm run screenshot` takes the README's picture of the console: three emulated regions under a
 * light load.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { createClient } from "../../epoxy-client/src/client.ts";
import { openPage, startBrowser } from "../support/browser.ts";
import { startCluster } from "../support/cluster.ts";

const file = fileURLToPath(new URL("../../docs/pictures/console.png", import.meta.url));
/** The charts are at least a minute wide. */
const LOAD_MS = 70_000;

async function load(url: string, untilMs: number): Promise<void> {
  const client = createClient({ endpoints: [url] });
  while (performance.now() < untilMs) {
    const key = `actors/${crypto.randomUUID()}`;
    await client.put(key, url);
    for (let i = 0; i < 4; i++) await client.get(key, { maxAgeMs: 1_000 });
    await sleep(100 * Math.random());
  }
  await client.close();
}

const [cluster, browser] = await Promise.all([startCluster({ wan: "CA,VA,EU" }), startBrowser()]);
try {
  const untilMs = performance.now() + LOAD_MS;
  const loads = Promise.all([1, 2, 3].map((id) => load(cluster.api(id).url, untilMs)));
  const { page } = await openPage(browser, `${cluster.api(1).url}/`);
  await sleep(untilMs - performance.now() - 2_000);
  await page.screenshot({ path: file, fullPage: true });
  await loads;
} finally {
  await browser.close();
  await cluster.end();
}

/**
 * `npm run bench -- console`: how long the console's views take in Chromium, from opening the URL
 * until the result is shown. One datacenter on Redis has all keys in one folder.
 * `npm run setup -- --test-tools` installs Chromium.
 *   --keys N,N  the sizes; default 100000,1000000
 *   --rounds N  default 5
 *   --port N    default 17900
 */
import { launch, type Page } from "puppeteer-core";
import { startBenchCluster } from "../cli/bench/local-cluster.ts";
import { integer } from "../cli/context.ts";
import { CommandError } from "../cli/exit.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { chromiumOffline, findChromium } from "../scripts/tools.mjs";
import { describeHardware, formatNumber, formatSpread } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";
import { keyOf, value, writeKeys } from "./write-keys.ts";

/** `shows` is a text that the view has only when it is complete. */
type View = { readonly name: string; readonly hash: string; readonly shows: string };

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "100000,1000000" },
  rounds: { type: "string", default: "5" },
  port: { type: "string", default: "17900" },
});
const prefix = "actors/";

function viewsOf(keys: number): readonly View[] {
  const last = keyOf(prefix, keys - 1);
  return [
    { name: "the top folder", hash: "#/keys", shows: "1 folder and 0 keys" },
    {
      name: "the folder with all keys",
      hash: "#/keys?prefix=actors/",
      shows: "100 keys on this page",
    },
    { name: "one key", hash: `#/key?key=${last}`, shows: value },
    { name: "a search of all names", hash: `#/keys?search=${last}`, shows: "Found 1 key among" },
  ];
}

async function secondsToOpen(page: Page, api: string, { hash, shows }: View): Promise<number> {
  // Otherwise only the fragment would change, and the page would not be loaded again.
  await page.goto("about:blank");
  const startMs = performance.now();
  await page.goto(`${api}/${hash}`);
  const text = `document.querySelector("main")?.innerText ?? ""`;
  const isShown = `(${text}).includes(${JSON.stringify(shows)}) && !(${text}).includes("Searching")`;
  await page.waitForFunction(isShown, { polling: 20, timeout: 600_000 });
  return (performance.now() - startMs) / 1_000;
}

await runBenchmark((signal) =>
  withScope(signal, async (scope) => {
    const sizes = options.keys
      .split(",")
      .map((size) => integer("--keys", size, { min: 200, max: 100_000_000 }));
    const rounds = integer("--rounds", options.rounds, { min: 1, max: 1_000 });
    const port = integer("--port", options.port, { min: 1_024, max: 65_400 });
    const executablePath = findChromium();
    if (executablePath === null)
      throw new CommandError("Chromium is missing: run npm run setup -- --test-tools");
    console.log(`${describeHardware()}\nseconds: median (lowest to highest)`);
    const cluster = await scope.acquire(startBenchCluster(1, port), (started) => started.stop());
    // As root, and in containers, there is no sandbox.
    const browser = await scope.acquire(
      launch({ executablePath, args: ["--no-sandbox", ...chromiumOffline] }),
      (started) => started.close(),
    );
    const api = cluster.apis[0] as string;
    const page = await browser.newPage();
    const client = createClient({ endpoints: [api] });
    let written = 0;
    for (const keys of sizes.toSorted((one, other) => one - other)) {
      await writeKeys(client, prefix, written, keys);
      written = keys;
      for (const view of viewsOf(keys)) {
        const seconds: number[] = [];
        // The first round is the warm-up.
        for (let round = 0; round <= rounds; round++)
          seconds.push(await secondsToOpen(page, api, view));
        console.log(
          `${formatNumber(keys)} keys, ${view.name}: ${formatSpread(seconds.slice(1), 2)}`,
        );
      }
    }
  }),
);

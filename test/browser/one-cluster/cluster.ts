/** Three datacenters and a browser, for both files of this folder. */
import { after, before } from "node:test";
import type { Browser } from "puppeteer-core";
import { noBrowser, startBrowser } from "../../support/browser.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

export let cluster: TestCluster;
export let browser: Browser;
before(async () => {
  if (noBrowser === false)
    [cluster, browser] = await Promise.all([startCluster({ noRestart: true }), startBrowser()]);
});
after(async () => {
  await browser?.close();
  await cluster?.end();
});

/** An open tab whose server changes: an upgrade, a restore, a revoked token. */
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole } from "../../../support/console-page.ts";
import { startProxy } from "../../../support/console-proxy.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";

async function openBehindProxy(t, hash: string) {
  const { places } = await servedCluster(t);
  const { url, faults } = await startProxy(t, places[0].apiUrl);
  return { faults, shown: await openConsole(t, url, hash, { token: adminToken }) };
}

describe("an open console whose server changes", { skip: noBrowser }, () => {
  test("a response of another shape, and a chunk that an upgrade has removed, break only their own part", async (t) => {
    const { shown, faults } = await openBehindProxy(t, "#/keys");
    const replaced = { "/console/leases": "/console/session", "/console/read-import": "/console/removed.js" };
    faults.handle = (_, url) => ({ url: Object.entries(replaced).find(([start]) => url.startsWith(start))?.[1] ?? url });
    await shown.press("Leases and locks", "link");
    await shown.sees("The console cannot show this view");
    await shown.press("Keys", "link");
    await shown.press("Import");
    await (await shown.page.waitForSelector("input[type=file]")).uploadFile(fileURLToPath(import.meta.url));
    await shown.sees("could not be loaded: check the connection, and reload the page", "dialog");
  });

  test("after a restore, and after its token was revoked, the tab says what to do", async (t) => {
    const { shown } = await openBehindProxy(t, "#/leases");
    await shown.sees("There are no leases");
    await shown.page.setExtraHTTPHeaders({ "epoxy-cluster": "0123456789abcdef" });
    await shown.sees("restored from a backup: reload the page");
    await shown.page.setExtraHTTPHeaders({ authorization: "Bearer a-token-that-was-revoked" });
    await shown.sees("reload the page to sign in again");
  });
});

/** The console and the API reference behind nginx, below a path prefix. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole } from "../../../support/console-page.ts";
import { freePort } from "../../../support/ports.ts";
import { noNginx, startNginx } from "../../../support/proxies.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";

/** Returns the URL of the prefix. @param directives more lines for its location */
async function behindNginx(t, apiUrl: string, directives = "") {
  const port = await freePort();
  const locations = `location /epoxy/ { ${directives} proxy_pass ${apiUrl}/; } location / { return 404; }`;
  await startNginx(t, port, `server { listen 127.0.0.1:${port}; ${locations} }`);
  return `http://127.0.0.1:${port}/epoxy`;
}

describe("the console behind nginx", { skip: noBrowser || noNginx }, () => {
  test("the API reference and its requests stay below the prefix", async (t) => {
    const { places } = await servedCluster(t, { tokens: [] });
    const [{ apiUrl }] = places;
    const url = await behindNginx(t, apiUrl);
    const shown = await openConsole(t, url);
    const { page } = shown;
    const operation = ".opblock:has([data-path='/healthz'])";
    const click = (selector: string) =>
      shown.until(
        selector,
        `document.querySelector(${JSON.stringify(`${operation} ${selector}`)}).click() ?? true`,
      );
    const triesOut = async (base: string) => {
      for (const selector of [".opblock-summary-control", ".try-out__btn", ".execute"])
        await click(selector);
      await shown.sees("200", `${operation} .live-responses-table`);
      assert.equal(
        await page.$eval(`${operation} .request-url pre`, (element) => element.textContent),
        `${base}/healthz`,
      );
    };
    const link = await shown.find("link", "API reference").waitHandle();
    await page.goto(await link.evaluate(({ href }) => href));
    await triesOut(url);
    for (const base of [url, apiUrl]) {
      await page.goto(`${base}/docs`);
      await triesOut(base);
    }
  });

  test("a 401 of a proxy with basic authentication is not reported as a wrong token", async (t) => {
    const { places } = await servedCluster(t);
    const folder = mkdtempSync(join(tmpdir(), "epoxy-passwords-"));
    t.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, "users"), "ana:{PLAIN}password\n");
    const url = await behindNginx(
      t,
      places[0].apiUrl,
      `auth_basic Epoxy; auth_basic_user_file ${join(folder, "users")};`,
    );
    const shown = await openConsole(t, places[0].apiUrl);
    await shown.page.authenticate({ username: "ana", password: "password" });
    await shown.page.goto(`${url}/`);
    await shown.page.locator("input[type=password]").fill(adminToken);
    await shown.press("Sign in");
    await shown.sees("A proxy in front of this server refused the request");
    await shown.seesNo("does not know that token");
  });
});

/** What all screens of the console share: navigation, URLs, a path prefix, and the sign-in. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole, retype } from "../../../support/console-page.ts";
import { startFaultyProxy } from "../../../support/faulty-proxy.ts";
import { servedCluster } from "../../../support/served-cluster.ts";
import { cluster } from "../cluster.ts";

const SCREENS = ["Keys", "Changes", "Leases and locks", "Datacenters", "Diagnostics", "Overview"];

describe("the console's frame", { skip: noBrowser }, () => {
  test("below a path prefix every screen has a URL that survives a reload", async (t) => {
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url);
    for (const screen of SCREENS) {
      await shown.press(screen, "link");
      await shown.sees(screen, "main h1");
      await shown.page.reload();
      await shown.sees(screen, "main h1");
    }
    assert.deepEqual(proxy.strayPaths, []);
    shown.assertNoComplaints();
  });

  test("the focus moves to a new screen as it appears, so it is never taken from an element of that screen", async (t) => {
    const { places } = await servedCluster(t, { tokens: [] });
    const shown = await openConsole(t, places[0].apiUrl, "#/leases");
    await shown.sees("There are no leases");
    const focused = await shown.page.evaluate(`new Promise((resolve) => {
      const main = document.querySelector("main");
      const check = () => main.querySelector("h1").textContent === "Keys" && resolve(document.activeElement.tagName);
      new MutationObserver(check).observe(main, { childList: true, subtree: true });
      location.hash = "#/keys";
    })`);
    assert.equal(focused, "MAIN");
  });

  test("without a valid token there is only the sign-in, and a token for some keys gets only their screens", async (t) => {
    const token = "a-token-for-some-keys";
    const { places } = await servedCluster(t, {
      tokens: [{ scope: "read", prefix: "app/", token: new Secret(token) }],
    });
    const shown = await openConsole(t, places[0].apiUrl);
    const signIn = async (text: string) => {
      await retype(shown.page.locator("input[type=password]"), text);
      await shown.press("Sign in");
    };
    await signIn("another-token-than-that");
    await shown.sees("does not know that token");
    await shown.checkLooks("sign-in");
    await signIn(` ${token} `);
    await shown.sees("Keys", "main h1");
    await shown.page.reload();
    await shown.sees("read on app/");
    assert.deepEqual(
      await shown.page.$$eval("header nav a", (links) => links.map((link) => link.textContent)),
      ["Keys", "Changes"],
    );
    await shown.checkLooks("token-for-some-keys");
    await shown.press("Sign out");
    await shown.sees("Sign in");
  });
});

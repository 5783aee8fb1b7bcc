/** The console with 3 voters and 29 learners, whose reports are scripted. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { fakeApp } from "../../../server/fake-replica.ts";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole } from "../../../support/console-page.ts";
import { edgeOverview } from "../../../support/edge-overview.ts";

async function openWith(t, overview: object) {
  const { app } = fakeApp();
  app.addHook("onRequest", async ({ url }, reply) =>
    url === "/console/overview" ? reply.send(overview) : undefined,
  );
  const shown = await openConsole(t, await app.listen({ host: "127.0.0.1", port: 0 }));
  t.after(() => app.close());
  const texts = (selector: string) =>
    shown.page.$$eval(selector, (all) => all.map((each) => each.textContent));
  return { ...shown, texts };
}

describe("the console with many learners", { skip: noBrowser }, () => {
  test("it draws the voters, and lists every learner", async (t) => {
    const down = [3, 5, 8, 11, 14, 17, 20, 23, 26, 29, 32];
    const shown = await openWith(t, edgeOverview({ down }));
    await shown.sees("tokyo and 10 learners (ohio, calgary, santiago and 7 more) are down");
    await shown.sees("tokyo is down", ".problems");
    assert.deepEqual(await shown.texts(".topology title"), ["virginia", "frankfurt", "tokyo"]);
    assert.equal((await shown.texts(".load tbody tr")).length, 32);
    await shown.seesNo("melbourne is down");
    await shown.checkLooks("learners-overview");
    await shown.page.click("summary");
    await shown.sees("melbourne is down");
    await shown.press("Datacenters", "link");
    await shown.sees("19 of 29 ready");
    await shown.checkLooks("learners-datacenters");
    await shown.press("Remove ohio");
    await shown.sees("Remove ohio", "dialog");
  });

  test("a learner finds the cluster healthy, although it has no other learner as a peer", async (t) => {
    const shown = await openWith(t, edgeOverview({ here: 4 }));
    await shown.sees("Healthy All 3 voters are ready");
    assert.deepEqual(
      [(await shown.texts(".topology .up")).length, await shown.texts(".topology .broken")],
      [6, []],
    );
    assert.deepEqual(await shown.texts('[data-name=ohio] [data-label="Log lag"]'), ["0"]);
    await shown.press("Matrix", "link");
    await shown.sees("To tokyo");
    await shown.seesNo("not known");
    await shown.checkLooks("learners-network");
  });
});

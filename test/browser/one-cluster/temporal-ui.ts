/**
 * A whole reconfiguration by an operator who uses only Temporal's UI. docs/temporal-ui.md shows
 * these screenshots.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Page } from "puppeteer-core";
import { bodyOf } from "../../support/api.ts";
import { noBrowser, openPage, type TestPage } from "../../support/browser.ts";
import { startDatacenter, type TestDatacenter } from "../../support/datacenter.ts";
import { freePort } from "../../support/ports.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { browser, cluster } from "./cluster.ts";

/** For pictures: until nothing fades in or out any more. */
const settleMs = 500;

type Handle = NonNullable<Awaited<ReturnType<Page["$"]>>>;
type Replica = { readonly id: number; readonly name: string; readonly status: string };

describe("Temporal's UI", { skip: noBrowser }, () => {
  let osaka: TestDatacenter;
  let ui: TestPage;
  let unreachableUrl: string;
  before(async () => {
    unreachableUrl = `http://127.0.0.1:${await freePort()}`;
    osaka = await startDatacenter(cluster, "osaka");
  });
  after(async () => {
    await ui?.page.close();
    await osaka?.end();
  });

  async function screenshot(name: string): Promise<void> {
    await sleep(settleMs);
    await ui.screenshot(name);
  }
  /** Only the current details, in a window that is large enough to show them whole. */
  async function screenshotDetails(name: string): Promise<void> {
    const viewport = ui.page.viewport();
    await ui.page.setViewport({ width: 2_200, height: 1_600 });
    // The iframe takes its height when it loads.
    await details(/Last changes/);
    await sleep(settleMs);
    const frame = (await ui.page.$$("iframe")).at(-1);
    assert.ok(frame !== undefined, "the details have no iframe");
    const path = fileURLToPath(new URL(`../../screenshots/${name}.png`, import.meta.url));
    await frame.screenshot({ path });
    await ui.page.setViewport(viewport);
  }
  /**
   * The first visible element whose text has this prefix. The page holds each dialog several times,
   * most of them hidden. It also redraws its timeline constantly, so an element must be stable and
   * uncovered before it is clicked.
   */
  async function seen(selector: string, text = ""): Promise<Handle> {
    const isSeen = `(each) => each.getClientRects().length > 0 && getComputedStyle(each).visibility !== "hidden"`;
    const found = `[...document.querySelectorAll(${JSON.stringify(selector)})].filter(${isSeen}).find((each) => each.innerText.trim().startsWith(${JSON.stringify(text)}))`;
    await ui.until(
      `${selector} ${text}`,
      `(() => {
        const found = ${found};
        found?.scrollIntoViewIfNeeded();
        const { x, y, width, height } = found?.getBoundingClientRect() ?? {};
        const [before, place] = [window.placeBefore, [x, y, width, height].join()];
        window.placeBefore = place;
        return found !== undefined && !found.matches("button:disabled") && place === before && found.parentElement.contains(document.elementFromPoint(x + width / 2, y + height / 2));
      })()`,
    );
    return (await ui.page.evaluateHandle(found)) as Handle;
  }
  const click = async (selector: string, text?: string) => (await seen(selector, text)).click();
  /** More Actions, Send an Update: chooses its name, writes the JSON, and sends it. */
  async function sendUpdate(
    name: string,
    argument: object,
    picture: string | null = null,
  ): Promise<void> {
    await click("button", "More Actions");
    await click("[role=menuitem]", "Send an Update");
    await click("input#update-select");
    await click("[role=option]", name);
    await click("[id^=modal-content-] [role=textbox]");
    // Newer versions of the UI keep the text of the previous update.
    await ui.page.keyboard.down("Control");
    await ui.page.keyboard.press("a", { commands: ["SelectAll"] });
    await ui.page.keyboard.up("Control");
    await ui.page.keyboard.sendCharacter(JSON.stringify(argument, null, 2));
    if (picture !== null) await screenshot(picture);
    await click("[data-testid=confirm-modal-button]", "Submit");
  }
  const tab = (name: string) => click(`[data-testid=${name}-tab]`);
  /**
   * The rendered details are in an iframe. They are queried when the tab is opened, so another tab
   * is opened first.
   */
  async function details(contain: RegExp): Promise<void> {
    await eventually(`the details say ${contain}`, hangTimeoutMs, async () => {
      await tab("memo");
      await tab("user-metadata");
      for (let looks = 0; looks < 10; looks++) {
        const texts = await Promise.all(
          ui.page
            .frames()
            .map((frame) => frame.evaluate("document.body?.innerText ?? ''").catch(() => "")),
        );
        if (texts.some((text) => contain.test(String(text)))) return true;
        await sleep(50);
      }
      return false;
    });
  }
  const replicas = async (): Promise<readonly Replica[]> =>
    (
      bodyOf(await cluster.api(1).request("GET", "/v1/cluster"), 200) as {
        replicas: readonly Replica[];
      }
    ).replicas;

  test("shows the cluster's workflows, the coordinator among them", async () => {
    ui = await openPage(browser, `${cluster.view.temporal.ui}/namespaces/default/workflows`, {
      height: 900,
    });
    await ui.until(
      "the coordinator",
      `document.body.innerText.includes("epoxy/default/coordinator")`,
    );
    await screenshot("temporal-workflows");
    await click("a", "epoxy/default/coordinator");
    await seen("button", "More Actions");
    await details(/settled.*the cluster is as desired/s);
  });

  test("adds a datacenter, and shows each step and how long it paused writes", async () => {
    await tab("history");
    await sendUpdate(
      "addReplica",
      { name: osaka.name, peerUrl: osaka.peerUrl, apiUrl: osaka.apiUrl },
      "temporal-add",
    );
    // The history would be redrawn constantly.
    await tab("user-metadata");
    await eventually("osaka votes", hangTimeoutMs, async () =>
      (await replicas()).some(({ name, status }) => name === "osaka" && status === "active"),
    );
    await details(/voters 1, 2, 3, 4 \(freezing \d+ ms/);
    await details(/osaka: id 4, voter/);
    await screenshotDetails("temporal-added");
    // Newer versions of the UI have a tab for the timeline, and older ones show it above the
    // history.
    if ((await ui.page.$("[data-testid=timeline-tab]")) === null) {
      await tab("history");
      await seen("button", "Minimized");
    } else {
      await tab("timeline");
      await ui.until(
        "the timeline's steps",
        `[...document.querySelectorAll("svg text")].some((each) => /osaka/.test(each.textContent))`,
      );
    }
    await screenshot("temporal-steps");
  });

  test("rejects an invalid update at once, with the reason", async () => {
    await sendUpdate("addReplica", {
      name: osaka.name,
      peerUrl: unreachableUrl,
      apiUrl: osaka.apiUrl,
    });
    await ui.until(
      "the refusal",
      `document.body.innerText.includes("two replicas would have the name osaka")`,
    );
    await screenshot("temporal-refused");
    await click("button", "Cancel");
  });

  test("says why an unreachable datacenter does not join, and cancels the change on request", async () => {
    await ui.page.reload();
    await seen("button", "More Actions");
    await sendUpdate("addReplica", {
      name: "lima",
      peerUrl: unreachableUrl,
      apiUrl: unreachableUrl,
    });
    await details(/lima[\s\S]*It does not respond/);
    await screenshotDetails("temporal-unreachable");
    let generation = 0;
    await eventually("the generation is known", hangTimeoutMs, async () => {
      const { reconfiguration } = bodyOf<{ reconfiguration: { generation: number } | null }>(
        await cluster.api(1).request("GET", "/v1/cluster"),
        200,
      );
      generation = reconfiguration?.generation ?? 0;
      return reconfiguration !== null;
    });
    await sendUpdate("cancelReconfiguration", { generation });
    await details(/settled[\s\S]*the cluster is as desired/);
    assert.deepEqual((await replicas()).map(({ name }) => name).includes("lima"), false);
  });

  test("removes a datacenter", async () => {
    const id = (await replicas()).find(({ name }) => name === "osaka")?.id;
    await sendUpdate("removeReplica", { id });
    await eventually(
      "osaka is gone",
      hangTimeoutMs,
      async () => !(await replicas()).some(({ name }) => name === "osaka"),
    );
    await details(/replica 4 is gone/);
    await screenshotDetails("temporal-removed");
  });

  test("Start Workflow Like This One makes a copy that fails", async () => {
    await click("button", "More Actions");
    await click("[role=menuitem], a", "Start Workflow Like This One");
    await click("button", "Random UUID");
    await click("button", "Start Workflow");
    const failed = `${cluster.view.temporal.ui}/api/v1/namespaces/default/workflows?query=ExecutionStatus="Failed"`;
    await eventually("the copy has failed", hangTimeoutMs, async () =>
      JSON.stringify(await (await fetch(failed)).json()).includes('"coordinator"'),
    );
  });

  test("Reset, with the defaults of its dialog, repeats no change", async () => {
    const coordinator = `${cluster.view.temporal.ui}/namespaces/default/workflows/${encodeURIComponent("epoxy/default/coordinator")}`;
    const generation = async () =>
      bodyOf(await cluster.api(1).request("GET", "/v1/cluster"), 200).reconfiguration?.generation;
    const members = await replicas();
    await ui.page.goto(coordinator);
    await click("button", "More Actions");
    await click("[role=menuitem]", "Reset");
    await click("input#reset-event-id");
    await click("[role=option]");
    const before = await generation();
    await click("[data-testid=confirm-modal-button]", "Confirm");
    await eventually("a new run", hangTimeoutMs, async () => (await generation()) > before);
    await ui.page.goto(coordinator);
    await details(/settled[\s\S]*the cluster is as desired/);
    assert.deepEqual(await replicas(), members);
  });
});

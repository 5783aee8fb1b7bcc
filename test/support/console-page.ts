/** The console in Chromium. Tests find elements as a user does, by role and name. */
import assert from "node:assert/strict";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import axe from "axe-core";
import type { Browser, Locator } from "puppeteer-core";
import { openPage, startBrowser } from "./browser.ts";
import { hangTimeoutMs } from "./wait.ts";

const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 375, height: 740 };

/**
 * Runs in the page. A refresh may replace or disable the element before the key arrives, which must
 * then activate nothing else.
 */
function focusForEnter(element): boolean {
  element.focus();
  if (element.ownerDocument.activeElement !== element) return false;
  globalThis.wasPressed = false;
  globalThis.addEventListener(
    "keydown",
    (event) => {
      globalThis.wasPressed = event.target === element && !element.disabled;
      if (!globalThis.wasPressed) event.preventDefault();
    },
    { capture: true, once: true },
  );
  return true;
}

/**
 * Puppeteer's `fill` clears a field without an input event, so a refresh before the first key would
 * restore the old text. Without typing, it sets the value and sends the event in one step.
 */
export async function retype(field: Locator<Element>, text: string): Promise<void> {
  await field.fill("", { typingThreshold: 0 });
  await field.fill(text);
}

let browser: Promise<Browser> | null = null;
after(async () => (await browser)?.close());

export type ConsolePage = Awaited<ReturnType<typeof openConsole>>;

/**
 * Opens a view such as `#/keys`, signs in if there is a token, and closes the tab when the test
 * ends.
 */
export async function openConsole(
  t: { after(run: () => unknown): void },
  apiUrl: string,
  hash = "",
  { token = "" } = {},
) {
  browser ??= startBrowser();
  const shown = await openPage(await browser, `${apiUrl}/${hash}`, DESKTOP);
  const { page } = shown;
  t.after(() => (page.isClosed() ? undefined : page.close()));
  page.setDefaultTimeout(hangTimeoutMs);
  // While a dialog is open, the rest of the page is not in the accessibility tree.
  const find = (role: string, name: string) =>
    page.locator(`::-p-aria([role=${JSON.stringify(role)}][name=${JSON.stringify(name)}])`);
  const hasText = (text: string, within: string) =>
    `(document.querySelector(${JSON.stringify(within)})?.innerText ?? "").includes(${JSON.stringify(text)})`;
  const self = {
    ...shown,
    find,
    sees: (text: string, within = "body") =>
      shown.until(JSON.stringify(text), hasText(text, within)),
    seesNo: (text: string, within = "body") =>
      shown.until(`no ${JSON.stringify(text)}`, `!${hasText(text, within)}`),
    /**
     * Activates a button or a link by keyboard, so every test also shows that no mouse is needed.
     */
    async press(name: string, role = "button") {
      await page.bringToFront();
      for (const endMs = performance.now() + hangTimeoutMs; ; await sleep(50)) {
        assert.ok(performance.now() < endMs, `${name} cannot be pressed`);
        const element = await find(role, name).waitHandle();
        if (!(await element.evaluate(focusForEnter))) continue;
        await page.keyboard.press("Enter");
        if (await page.evaluate("wasPressed")) return;
      }
    },
    /**
     * Presses the button that confirms a dialog, and waits for `text`, or else for the dialog to
     * close.
     */
    async confirm(name: string, text?: string): Promise<void> {
      await self.press(name);
      const isDone =
        text === undefined ? `document.querySelector("dialog") === null` : hasText(text, "body");
      await shown.until(text ?? `${name} succeeds`, isDone);
    },
    async fill(name: string, text: string, role = "textbox") {
      await page.bringToFront();
      const field = find(role, name);
      await (role === "combobox" ? field.fill(text) : retype(field, text));
    },
    /** The names of all buttons. */
    buttons: () =>
      page.$$eval("button", (all) => all.map((button) => button.ariaLabel ?? button.textContent)),
    /** Browsers also log each response with an error status, which the console handles. */
    assertNoComplaints: () =>
      assert.deepEqual(
        shown.complaints().filter((complaint) => !complaint.includes("Failed to load resource")),
        [],
      ),
    /**
     * Checks accessibility and overflow on a desktop, and on a phone in dark mode. Keeps both
     * screenshots in test/screenshots/.
     */
    async checkLooks(name: string) {
      await page.bringToFront();
      await page.evaluate(`globalThis.axe || (() => { ${axe.source} })()`);
      for (const [suffix, viewport, scheme] of [
        ["-phone-dark", PHONE, "dark"],
        ["", DESKTOP, "light"],
      ] as const) {
        await page.setViewport(viewport);
        await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }]);
        await shown.until(
          `${name}${suffix} fits its width`,
          "document.documentElement.scrollWidth <= innerWidth",
        );
        const violations =
          await page.evaluate(`axe.run({ preload: false, resultTypes: ["violations"] }).then(({ violations }) =>
          violations.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => [id, html, failureSummary].join(" | "))))`);
        await shown.screenshot(`console-${name}${suffix}`);
        assert.deepEqual(violations, [], `${name}${suffix}`);
      }
      self.assertNoComplaints();
    },
  };
  if (token !== "") {
    await page.locator("input[type=password]").fill(token);
    await page.keyboard.press("Enter");
    await self.sees("Sign out");
  }
  return self;
}

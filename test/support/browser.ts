/**
 * Real Chromium for page tests. A page that logs an error, throws or contacts another host fails
 * the test that opened it.
 */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { type Browser, launch, type Page } from "puppeteer-core";
import { chromiumOffline, findChromium } from "../../scripts/tools.mjs";
import { hangTimeoutMs } from "./wait.ts";

const screenshots = fileURLToPath(new URL("../screenshots/", import.meta.url));

/** For `skip`: false where there is a browser, else why the test cannot run. */
export const noBrowser: string | false =
  findChromium() === null
    ? "Chromium is missing: npm run setup -- --test-tools installs it"
    : false;

export type TestPage = {
  readonly page: Page;
  /** Errors and warnings of the console, exceptions, and requests that left `origin`. */
  complaints(): readonly string[];
  /**
   * Waits until `condition`, evaluated in the page, is true. It may throw meanwhile, as it does
   * when an element is not rendered yet.
   * @throws Error that says `what` was awaited
   */
  until(what: string, condition: string, timeoutMs?: number): Promise<void>;
  /** Kept under test/screenshots/ as NAME.png, the page's whole height. */
  screenshot(name: string): Promise<void>;
};

export async function startBrowser(): Promise<Browser> {
  const executablePath = findChromium();
  assert.ok(executablePath !== null, "Chromium is missing");
  // As root, and in containers, there is no sandbox to be had; the pages are our own.
  return launch({
    executablePath,
    timeout: hangTimeoutMs,
    args: [
      "--no-sandbox",
      "--disable-dev-shm-usage",
      "--force-color-profile=srgb",
      ...chromiumOffline,
    ],
  });
}

/** Opens `url` and waits for it to load. */
export async function openPage(
  browser: Browser,
  url: string,
  given: { readonly width?: number; readonly height?: number; readonly dark?: boolean } = {},
): Promise<TestPage> {
  const page = await browser.newPage();
  const complaints: string[] = [];
  const { origin } = new URL(url);
  page.on("console", (message) => {
    if (["error", "warn"].includes(message.type()))
      complaints.push(`console ${message.type()}: ${message.text()}`);
  });
  page.on("pageerror", (error) => complaints.push(`exception: ${String(error)}`));
  page.on("request", (request) => {
    const requested = request.url();
    if (!requested.startsWith(origin) && !requested.startsWith("data:"))
      complaints.push(`request to another host: ${requested}`);
  });
  await page.setViewport({ width: given.width ?? 1280, height: given.height ?? 800 });
  await page.emulateMediaFeatures([
    { name: "prefers-color-scheme", value: given.dark === true ? "dark" : "light" },
  ]);
  await page.goto(url, { timeout: hangTimeoutMs });
  return {
    page,
    complaints: () => complaints,
    async until(what, condition, timeoutMs = hangTimeoutMs) {
      // Puppeteer stops polling if the first evaluation throws.
      const guarded = `(async () => (${condition}))().catch((error) => void (globalThis.waitError = error))`;
      try {
        await page.waitForFunction(guarded, { timeout: timeoutMs, polling: 100 });
      } catch (error) {
        const text = await page
          .evaluate('[globalThis.waitError, document.body.innerText].join("\\n")')
          .catch(() => "(no page)");
        throw new Error(
          `not seen in ${timeoutMs} ms: ${what}\n${complaints.join("\n")}\n${String(text)}`,
          { cause: error },
        );
      }
    },
    async screenshot(name) {
      mkdirSync(screenshots, { recursive: true });
      await page.screenshot({ path: `${screenshots}${name}.png`, fullPage: true });
    },
  };
}

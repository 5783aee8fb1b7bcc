/** The manual's site, as `npm run manual` serves it and as a release attaches it. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { Browser } from "puppeteer-core";
import { readContents, routeOf } from "../../scripts/manual/pages.mjs";
import { filesOf } from "../../scripts/release/files.mjs";
import { packManual } from "../../scripts/release/manual.mjs";
import { hasPython } from "../../scripts/tools.mjs";
import { noBrowser, openPage, startBrowser } from "../support/browser.ts";
import { blocksOf, repository, spansOf, textOf } from "../support/doc-blocks.ts";
import { manualQueries } from "../support/manual-queries.ts";

const site = join(repository, ".epoxy", "manual");
const command = join(repository, "scripts", "manual.mjs");
const listed = readContents().flatMap(({ pages }) => pages);
const servers = [];
let origin: string;
let browser: Browser;

/** Resolves to the address that the program prints. */
function startServer(program: string, args: string[], options = {}): Promise<string> {
  const server = spawn(program, args, options);
  servers.push(server);
  let output = "";
  return new Promise((resolve, reject) => {
    server.stderr.on("data", (chunk) => (output += chunk));
    server.stdout.on("data", (chunk) => {
      output += chunk;
      const address = /http:\/\/127\.0\.0\.1:\d+(?=\/)/.exec(output);
      if (address !== null) resolve(address[0]);
    });
    server.once("close", () => reject(new Error(output)));
  });
}

before(async () => {
  origin = await startServer(process.execPath, [command, "--port", "0"]);
  if (!noBrowser) browser = await startBrowser();
});
after(async () => {
  await browser?.close();
  for (const server of servers) server.kill();
});

/** Searches for a code of `/readyz`, and opens the section that explains it. */
async function lookUpCode({ page, until, complaints }) {
  await until("the scripts have started", 'document.querySelector("#app").__vue_app__');
  await page.locator(".DocSearch-Button").click();
  await page.locator("#localsearch-input").fill("storageUnverified");
  const result = 'a.result[href="/docs/operating/runbook.html#readiness"]';
  await until("the search result", `document.querySelector('${result}')`);
  const found = await page.$$eval("a.result", (links) => links.map(({ pathname }) => pathname));
  assert.ok(!found.includes("/spec/STATUS.html"), "only the manual's pages are searched");
  await page.$eval(result, (link) => link.click());
  await until("the section", 'document.querySelector("main #readiness")');
  assert.deepEqual(complaints(), []);
}

test("every link and anchor leads somewhere, and no page embeds a file of another host", (t) => {
  const files = new Set(readdirSync(site, { recursive: true }).map((file) => `/${file}`));
  const pages = new Map(
    [...files]
      .filter((file) => file.endsWith(".html"))
      .map((file) => [file, readFileSync(join(site, file), "utf8")]),
  );
  const links = [...pages].flatMap(([from, html]) =>
    [...html.matchAll(/<(\w+)[^<>]* (?:href|src)="([^"]*)"/g)]
      .map(([, tag, to]) => ({ from, tag, to, url: new URL(to, origin + from) }))
      .filter(({ tag, url }) => url.origin === origin || (tag !== "a" && url.protocol !== "data:")),
  );
  const broken = links.filter(({ url }) => {
    const file = url.pathname.replace(/\/$/, "/index.html");
    const anchor = decodeURIComponent(url.hash.slice(1));
    const hasAnchor = anchor === "" || pages.get(file)?.includes(` id="${anchor}"`);
    return url.origin !== origin || !files.has(file) || !hasAnchor;
  });
  assert.deepEqual(
    broken.map(({ from, to }) => `${from}: ${to}`),
    [],
  );
  for (const file of ["/spec/PROPOSAL.html", "/deploy/prometheus/alerts.yml.html"])
    assert.ok(
      links.some(({ url }) => url.pathname === file),
      file,
    );
  t.diagnostic(`${links.length} links in ${pages.size} pages`);
});

test("the navigation is the table of contents", { skip: noBrowser }, async () => {
  const { page } = await openPage(browser, origin);
  assert.deepEqual(
    await page.$$eval("#VPSidebarNav a", (links) => links.map(({ textContent }) => textContent)),
    listed.map(({ title }) => title),
  );
  assert.equal(await page.$eval("a.next .title", (next) => next.textContent), listed[0].title);
});

test("a page that does not exist leads back to the manual", { skip: noBrowser }, async () => {
  const address = `${origin}/docs/missing.html`;
  assert.equal((await fetch(address)).status, 404);
  const { until } = await openPage(browser, address);
  await until("the link to the start", `document.querySelector('.NotFound a[href="/"]')`);
});

test("code is shown as it is written, without the tests' annotations", {
  skip: noBrowser,
}, async () => {
  const { page } = await openPage(browser, origin);
  for (const { path } of listed.filter(({ path }) => path.endsWith(".md"))) {
    const shown = await page.evaluate(
      async (url) => {
        const html = await (await fetch(url)).text();
        const parsed = new DOMParser().parseFromString(html, "text/html");
        return ["main .lang", "main pre", "main :not(pre) > code"].map((selector) =>
          [...parsed.querySelectorAll(selector)].map(({ textContent }) => textContent),
        );
      },
      `${routeOf(path)}.html`,
    );
    const [labels, blocks, spans] = shown;
    for (const { text, language, how, line } of blocksOf(path)) {
      const label = how === "output" ? how : language;
      const isShown = blocks.some((block, i) => block === text.trimEnd() && labels[i] === label);
      assert.ok(isShown, `${path}:${line}`);
    }
    for (const span of spansOf(path).filter((text) => /^\S.*[<{]/.test(text)))
      assert.ok(spans.includes(span.replaceAll("\\|", "|")), `${path}: ${span}`);
  }
});

for (const [name, view] of Object.entries({
  "laptop-light": { width: 1366 },
  "phone-dark": { width: 390, dark: true },
})) {
  test(`the pictures and the search work without another host: ${name}`, {
    skip: noBrowser,
  }, async () => {
    const opened = await openPage(browser, `${origin}/README.html`, view);
    const pictures = 'document.querySelectorAll("main img")';
    await opened.until(
      "pictures",
      `${pictures}[0] && [...${pictures}].every((i) => i.naturalWidth)`,
    );
    const { colorScheme, width } = await opened.page.$eval("html", (html) => ({
      colorScheme: getComputedStyle(html).colorScheme,
      width: html.scrollWidth,
    }));
    assert.deepEqual([colorScheme, width], [view.dark ? "dark" : "light", view.width]);
    await opened.screenshot(`manual-${name}`);
    await lookUpCode(opened);
  });
}

test("the search has the right section in its first three results for 18 of 20 queries", {
  skip: noBrowser,
}, async (t) => {
  const { page, until, complaints } = await openPage(browser, origin);
  await until("the scripts have started", 'document.querySelector("#app").__vue_app__');
  await page.locator(".DocSearch-Button").click();
  const input = await page.waitForSelector("#localsearch-input");
  // Typing key by key would also show the results for a part of the query.
  const paste = (text: string) =>
    input.evaluate((box: HTMLInputElement, value) => {
      box.value = value;
      box.dispatchEvent(new Event("input"));
    }, text);
  const misses = [];
  for (const [query, sections] of Object.entries(manualQueries)) {
    await paste("");
    await until("no results", '!document.querySelector("a.result")');
    await paste(query);
    await until(`results for "${query}"`, 'document.querySelector("a.result")');
    const found = await page.$$eval("a.result", (links) =>
      links.slice(0, 3).map((link) => {
        const isIntroduction = link.querySelectorAll(".titles .title").length === 1;
        return link.pathname.slice(1).replace(/html$/, "md") + (isIntroduction ? "" : link.hash);
      }),
    );
    if (!found.some((section) => sections.includes(section)))
      misses.push(`"${query}" finds ${found.join(", ")}`);
  }
  for (const miss of misses) t.diagnostic(miss);
  assert.ok(misses.length <= 2, misses.join("\n"));
  assert.deepEqual(complaints(), []);
});

test("a release's archive is served as the guide says", {
  skip: noBrowser || (!hasPython() && "Python is missing"),
}, async (t) => {
  const [download, scratch] = [0, 1].map(() => mkdtempSync(join(tmpdir(), "epoxy-manual-")));
  t.after(() => {
    for (const folder of [download, scratch]) rmSync(folder, { recursive: true, force: true });
  });
  const { version } = JSON.parse(textOf("package.json"));
  await packManual({ job: { signal: t.signal }, scratch, files: filesOf(download, version) }, site);
  const { text } = blocksOf("docs/operating/install.md").find((block) =>
    block.text.includes("epoxy-manual"),
  );
  const script = text.replace("python3", "exec python3").replace("4173", "0");
  const env = { ...process.env, VERSION: version, PYTHONUNBUFFERED: "1" };
  const address = await startServer("bash", ["-ec", script], { cwd: download, env });
  await lookUpCode(await openPage(browser, address));
});

test("a wrong or occupied port is refused before the build", () => {
  for (const [port, message] of [
    ["http", /--port must be a number from 0 to 65535, not "http"/],
    [new URL(origin).port, /cannot listen on port \d+, so choose another with --port/],
  ]) {
    const { status, stdout, stderr } = spawnSync(process.execPath, [command, "--port", port]);
    assert.deepEqual([status, `${stdout}`], [1, ""]);
    assert.match(`${stderr}`, message);
  }
});

/** The labels of the SVGs in docs/pictures, as Chromium lays them out. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import type { Page } from "puppeteer-core";
import { overlaps, type Shape } from "../scenarios/geometry.ts";
import { noBrowser, startBrowser } from "../support/browser.ts";

const folder = new URL("../../docs/pictures/", import.meta.url);

type Label = { readonly text: string; readonly shape: Shape; readonly isInside: boolean };

const measureLabels = `[...document.querySelectorAll("text")].map((label) => {
  const { x, y, width, height } = label.getBBox();
  const frame = label.ownerSVGElement.viewBox.baseVal;
  const shape = [[x, y], [x + width, y], [x + width, y + height], [x, y + height]].map((corner) =>
    new DOMPoint(...corner).matrixTransform(label.getCTM()).toJSON());
  const isInside = shape.every(({ x, y }) => x >= 0 && y >= 0 && x <= frame.width && y <= frame.height);
  return { text: label.textContent, shape, isInside };
})`;

async function defectsOf(page: Page, svg: string): Promise<string[]> {
  await page.setContent(svg);
  const labels = (await page.evaluate(measureLabels)) as Label[];
  assert.notEqual(labels.length, 0);
  return labels.flatMap(({ text, shape, isInside }, i) => [
    ...(isInside ? [] : [`"${text}" is cut off`]),
    ...labels
      .slice(i + 1)
      .filter((other) => overlaps(shape, other.shape))
      .map((other) => `"${text}" overlaps "${other.text}"`),
  ]);
}

test("no label of a picture overlaps another or is cut off", { skip: noBrowser }, async (t) => {
  const browser = await startBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await t.test("the check finds both defects", async () => {
    const svg = `<svg width="99" height="99" viewBox="0 0 99 99"><text x="20" y="50">across</text>
      <text x="30" y="20" transform="rotate(90 30 20)">down</text><text x="90" y="90">edge</text></svg>`;
    assert.deepEqual(await defectsOf(page, svg), ['"across" overlaps "down"', '"edge" is cut off']);
  });
  for (const name of readdirSync(folder).filter((file) => file.endsWith(".svg")))
    await t.test(name, async () => {
      assert.deepEqual(await defectsOf(page, readFileSync(new URL(name, folder), "utf8")), []);
    });
});

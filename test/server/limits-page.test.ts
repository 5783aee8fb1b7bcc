/** docs/limits.md has the figures of protocol/public-limits.ts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { capacities, fixedPublicLimits, timeouts } from "../../protocol/public-limits.ts";
import { textOf } from "../support/doc-blocks.ts";

const limits = { ...fixedLimits, ...defaultLimits };
const units: Record<string, number> = {
  "": 1,
  bytes: 1,
  MiB: 2 ** 20,
  hours: 1,
  s: 1_000,
  minutes: 60_000,
  days: 86_400_000,
};

test("every figure in docs/limits.md matches the code", () => {
  const rows = [...textOf("docs/limits.md").matchAll(/^\|.*\| ([^|]*) \| `(\w+)` \|$/gm)];
  const documented = rows.map(([, cell = "", field = ""]) => {
    const [figure = "", unit = ""] = cell.split(" ");
    return [field, Number(figure.replaceAll(",", "")) * (units[unit] ?? Number.NaN)] as const;
  });
  assert.notEqual(documented.length, 0);
  assert.deepEqual(
    documented,
    documented.map(([field]) => [field, limits[field as keyof typeof limits]]),
  );
});

test("docs/limits.md names every public limit, and no tuning constant", () => {
  const page = textOf("docs/limits.md");
  const named = Object.keys(limits).filter((name) => page.includes(`\`${name}\``));
  const publicLimits = { ...fixedPublicLimits, ...capacities, ...timeouts };
  assert.deepEqual(named.sort(), Object.keys(publicLimits).sort());
});

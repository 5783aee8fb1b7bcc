/** Repeats the random tests of `npm test` with another seed, and with more cases. Each test's name is the command that repeats it. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { isSlow } from "../scripts/test/plan.mjs";
import { runNode } from "./support/run-node.ts";
import { slowSeed } from "./support/seed.ts";

/** The numbers of cases for the files that run fewer in `npm test`. */
const sizes: Readonly<Record<string, Record<string, string>>> = {
  "protocol/walk.test.ts": { SEEDS: "300" },
  "protocol/wire-fuzz.test.ts": { MUTATIONS: "100000" },
  "sim/checker-brute-force.test.ts": { ROUNDS: "1500" },
};

const folder = fileURLToPath(new URL(".", import.meta.url));
const randomTests = readdirSync(folder, { recursive: true })
  .map((file) => `${file}`.replaceAll("\\", "/"))
  .filter((file) => file.endsWith(".test.ts") && !isSlow(file))
  .filter((file) => /support\/(seed|fast-check)\.ts";/.test(readFileSync(join(folder, file), "utf8")))
  .sort();

test("the random tests are found by their import of the seed", () => {
  for (const file of Object.keys(sizes)) assert.ok(randomTests.includes(file), file);
});

for (const file of randomTests) {
  const variables = { SEED: `${slowSeed}`, ...sizes[file] };
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  test(`${assignments.join(" ")} node --import tsx --test test/${file}`, async () => {
    const { code, output } = await runNode(["--test-reporter=spec", `test/${file}`], variables);
    assert.equal(code, 0, output);
  });
}

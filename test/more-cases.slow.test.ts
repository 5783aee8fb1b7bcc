/**
 * Repeats the random tests that `npm test` keeps short with more cases. Each test's name is the
 * command that repeats it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runNode } from "./support/run-node.ts";
import { slowSeed } from "./support/seed.ts";

/** The numbers of cases for the files that run fewer in `npm test`. */
const sizes: Readonly<Record<string, Record<string, string>>> = {
  "protocol/walk.test.ts": { SEEDS: "300" },
  "protocol/wire-fuzz.test.ts": { MUTATIONS: "100000" },
  "sim/checker-brute-force.test.ts": { ROUNDS: "1500" },
};

for (const [file, size] of Object.entries(sizes)) {
  const variables = { SEED: `${slowSeed}`, ...size };
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  test(`${assignments.join(" ")} node --import tsx --test test/${file}`, async () => {
    const { code, output } = await runNode(["--test-reporter=spec", `test/${file}`], variables);
    assert.equal(code, 0, output);
  });
}

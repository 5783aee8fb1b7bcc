/**
 * `npm run mutants [-- --only TEXT] [--from N] [--count N] [--seconds N] [--save]` plants each
 * mutant of list.ts in a copy of the sources and reports what catches it. `--only none` checks the
 * unchanged code. `--seconds` is the simulator's time limit for each mutant, and 0 skips the
 * simulator. `--save` writes the results to the table in spec/INVARIANTS.md.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { reportCounts } from "../../scripts/counts.mjs";
import { readOptions } from "../../scripts/options.mjs";
import { type Hunt, hunt, NO_MUTANT, SEEDS } from "./hunt.ts";
import { mutants } from "./list.ts";
import type { TestRef } from "./mutant.ts";
import { runSeeds } from "./seeds.ts";
import { root } from "./tree.ts";

/** The header of the table in spec/INVARIANTS.md. */
const HEADER = "| mutant | test that catches it |";

const values = readOptions(import.meta.url, {
  only: { type: "string", default: "" },
  from: { type: "string", default: "1" },
  count: { type: "string", default: "1000" },
  seconds: { type: "string", default: "30" },
  save: { type: "boolean", default: false },
  "seeds-only": { type: "string" },
});

if (values["seeds-only"] !== undefined) {
  // Inside a copy.
  console.log(
    JSON.stringify(await runSeeds({ ...SEEDS, secondsMax: Number(values["seeds-only"]) })),
  );
} else {
  process.exitCode = (await huntAll()) ? 0 : 1;
}

/** True if every mutant is caught and the unchanged code passes. */
async function huntAll(): Promise<boolean> {
  const seedsSeconds = Number(values.seconds);
  const first = Number(values.from) - 1;
  const chosen = mutants
    .filter(({ name }) => name.includes(values.only))
    .slice(first, first + Number(values.count));
  let isGood = true;
  for (const mutant of chosen) {
    const found = await hunt(mutant, { tests: mutant.tests, seedsSeconds });
    const caught = found.test !== null || (found.seeds?.violation ?? null) !== null;
    console.log(
      `${found.broken !== null ? "BROKEN" : caught ? "caught" : "MISSED"}  ${summary(found)}`,
    );
    if (values.save && found.broken === null) save(found);
    isGood &&= caught;
  }
  reportCounts({ mutants: chosen.length });
  if (chosen.length < mutants.length && values.only !== NO_MUTANT) return isGood;
  // All the seeds that a mutant may run, however long they take.
  const clean = await hunt(null, {
    tests: allTests(),
    seedsSeconds: seedsSeconds > 0 ? Number.POSITIVE_INFINITY : 0,
  });
  const isClean =
    clean.broken === null && clean.test === null && (clean.seeds?.violation ?? null) === null;
  console.log(`${isClean ? "clean" : "NOT CLEAN"}  ${summary(clean)}`);
  return isGood && isClean;
}

/** All tests of every file that a mutant names. */
function allTests(): TestRef[] {
  const files = new Set(mutants.flatMap(({ tests }) => tests.map(({ file }) => file)));
  return [...files].map((file) => ({ file, name: null }));
}

function cells({ name, test, seeds }: Hunt): readonly string[] {
  const simulator =
    seeds === null
      ? ""
      : seeds.violation === null
        ? `none in ${seeds.seeds}`
        : `${seeds.violation} after ${seeds.seeds}`;
  return [name, test?.replaceAll("|", "\\|") ?? "", simulator];
}

function summary(found: Hunt): string {
  return [...cells(found), found.broken ?? ""].filter((cell) => cell !== "").join("; ");
}

/** Puts one row in the table, which has the order of the list. */
function save(found: Hunt): void {
  const file = join(root, "spec", "INVARIANTS.md");
  const lines = readFileSync(file, "utf8").split("\n");
  const start = lines.indexOf(HEADER) + 2;
  if (start === 1) throw new Error(`spec/INVARIANTS.md has no line "${HEADER}"`);
  const length = lines.slice(start).findIndex((line) => !line.startsWith("|"));
  const rows = new Map(
    lines.slice(start, start + length).map((line) => [line.split(" | ")[0]?.slice(2), line]),
  );
  const [name = "", test] = cells(found);
  rows.set(name, `| ${name} | ${test} |`);
  const ordered = mutants.flatMap((each) => rows.get(each.name) ?? []);
  lines.splice(start, length, ...ordered);
  writeFileSync(file, lines.join("\n"));
}

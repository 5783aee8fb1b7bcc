/**
 * `npm run mutants [-- --only TEXT] [--from N] [--count N] [--seconds N]` plants each mutant of
 * list.ts in a copy of the sources and reports what catches it. `--only none` checks the unchanged
 * code. `--seconds` is the simulator's time limit for each mutant, and 0 skips the simulator.
 */

import { reportCounts } from "../../scripts/counts.mjs";
import { readOptions } from "../../scripts/options.mjs";
import { type Hunt, hunt, NO_MUTANT, SEEDS } from "./hunt.ts";
import { mutants } from "./list.ts";
import type { TestRef } from "./mutant.ts";
import { runSeeds } from "./seeds.ts";

const values = readOptions(import.meta.url, {
  only: { type: "string", default: "" },
  from: { type: "string", default: "1" },
  count: { type: "string", default: "1000" },
  seconds: { type: "string", default: "30" },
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

function summary({ name, test, seeds, broken }: Hunt): string {
  const simulator =
    seeds === null
      ? ""
      : seeds.violation === null
        ? `none in ${seeds.seeds}`
        : `${seeds.violation} after ${seeds.seeds}`;
  return [name, test, simulator, broken].filter(Boolean).join("; ");
}

/**
 * `npm run test:release`: runs what `.ci/run` leaves out, and ends with a table of all steps. It continues where an earlier call on the
 * same code has stopped. It exits with 1 if one of its steps failed, with 4 if one has not run, and with 3 if one is incomplete.
 *   --step NAME     runs only this step (repeatable)
 *   --minutes N     starts no step, and no batch of a campaign, after this time; 0 only prints the table
 *   --again         first discards the results of the named steps, as after the fix of a test
 *   --save          writes the table to docs/testing.md, and its results to test/release/results.json
 *   --results FILE  default: .epoxy/release.json, which begins as a copy of the saved results
 *   --from SEED     the first seed of the campaigns; default 300000
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readOptions } from "../../scripts/options.mjs";
import { repository } from "../support/doc-blocks.ts";
import { codeId, currentResults, type Result, record, withOutput, writeResults } from "./results.ts";
import { type Step, steps } from "./steps.ts";
import { tableOf, verdictOf, withTable } from "./table.ts";

const options = readOptions(import.meta.url, {
  step: { type: "string", multiple: true, default: [] },
  minutes: { type: "string", default: "Infinity" },
  again: { type: "boolean", default: false },
  save: { type: "boolean", default: false },
  results: { type: "string" },
  from: { type: "string", default: "300000" },
});
const names = steps.map(({ name }) => name);
for (const name of options.step) if (!names.includes(name)) refuse(`There is no step "${name}". The steps are: ${names.join(", ")}`);
if (!(Number(options.minutes) >= 0) || !/^\d{1,15}$/.test(options.from)) refuse("--minutes and --from take a number from 0");
if (options.again && options.step.length === 0) refuse("--again needs --step");

const saved = join(repository, "test", "release", "results.json");
// Only `--save` changes tracked files, because `npm test` compares the page with the saved results, and is a step itself.
const file = options.results ?? join(repository, ".epoxy", "release.json");
if (options.results === undefined) cpSync(saved, file, { force: false });

const NOTHING: Result = { runs: 0, undecided: 0, skipped: 0, seconds: 0 };
/** The counts are at the end of a command's output. */
const TAIL_CHARACTERS = 200_000;
let endMs = performance.now() + 60_000 * Number(options.minutes);
let isInterrupted = false;
// The terminal sends Ctrl-C to the command too, which cleans up and ends.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => ([endMs, isInterrupted] = [0, true]));

const chosen = steps.filter(({ name }) => options.step.length === 0 || options.step.includes(name));
if (options.again) for (const { name } of chosen) record(file, name, undefined);
for (const step of chosen) await runStep(step);

const results = currentResults(file, steps);
const table = tableOf(steps, results);
const page = join(repository, "docs", "testing.md");
if (options.save) {
  writeResults(saved, results);
  writeFileSync(page, withTable(readFileSync(page, "utf8"), table));
}
console.log(`\n${table}`);
const verdicts = chosen.map((step) => verdictOf(step, results[step.name]));
const exitCodes = Object.entries({ "**failed": 1, "**not run": 4, "**incomplete": 3 });
process.exitCode = exitCodes.find(([start]) => verdicts.some((each) => each.startsWith(start)))?.[1] ?? 0;

async function runStep(step: Step): Promise<void> {
  if (performance.now() >= endMs) return;
  const code = codeId(step.program);
  const stored = currentResults(file, [step])[step.name];
  // A suite that skipped tests runs again, since the machine may have their programs by now.
  const isKept = stored !== undefined && !("lacks" in stored) && ("runs" in step || !verdictOf(step, stored).startsWith("**incomplete"));
  let result = isKept ? stored : NOTHING;
  const { runs = 1, batch = 1 } = "runs" in step ? step : {};
  while (result.runs < runs && result.failed === undefined && performance.now() < endMs) {
    const lacks = step.lacks?.() ?? null;
    if (lacks !== null) return result.runs === 0 ? record(file, step.name, { code, lacks }) : undefined;
    const count = Math.min(batch, runs - result.runs);
    const command = "runs" in step ? step.commandOf(Number(options.from) + result.runs, count, result.runs / batch) : step.command;
    console.log(`\n▶ ${step.name}: ${command}`);
    const ran = await run(command);
    if (isInterrupted) return;
    if (codeId(step.program) !== code)
      refuse("The code has changed during this step, so its result is not recorded. Run the command again.");
    result = withOutput(result, { ...ran, command, runs: count });
    record(file, step.name, { code, ...result });
    if (result.failed !== undefined) console.log(`✖ ${step.name} failed. To repeat it: ${command}`);
  }
}

async function run(command: string): Promise<{ isPassed: boolean; output: string; seconds: number }> {
  const [program, ...words] = command.split(" ");
  const startMs = performance.now();
  const child = spawn(program, words, { cwd: repository, stdio: ["ignore", "pipe", "inherit"] });
  const forward = () => child.kill("SIGTERM");
  process.once("SIGTERM", forward);
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    process.stdout.write(text);
    output = (output + text).slice(-TAIL_CHARACTERS);
  });
  const [exitCode] = await once(child, "close");
  process.off("SIGTERM", forward);
  return { isPassed: exitCode === 0, output, seconds: (performance.now() - startMs) / 1_000 };
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

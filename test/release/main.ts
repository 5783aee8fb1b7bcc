/**
 * `npm run test:release`: runs what `.ci/run` leaves out, on a committed checkout. Each command
 * appends a record to .epoxy/release/records.jsonl, and is not repeated once it has passed or
 * failed for this version. Only a run without --step writes the table of docs/testing.md. It exits
 * with 1 if one of its steps failed, with 4 if one has not run, and with 3 if one is incomplete or
 * was interrupted. A bad option or an uncommitted change gives 2.
 *   --step NAME     runs only this step (repeatable)
 *   --failed        also repeats the commands that have failed, but not those that have passed
 *   --again         repeats all commands of the named steps
 *   --minutes N     starts no command after this time, so 0 only reports the records
 *   --from SEED     the first seed of the campaigns; by default it follows from the version
 *   --times N       multiplies the seeds of the campaigns
 *   --results FILE  keeps the records in this file, and the logs beside it
 */
import { appendFileSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { readOptions } from "../../scripts/options.mjs";
import { repository, textOf } from "../support/doc-blocks.ts";
import { changedSince, countsAsChange, git } from "./changes.ts";
import { appendRecord, currentVersions, RECORDS, type RunRecord, readRecords } from "./records.ts";
import { runCommand } from "./run.ts";
import { type Command, commandsOf, type Step, steps } from "./steps.ts";
import { newestRecord, PAGE, tableOf, unfixedFailures, withTable, worstVerdict } from "./table.ts";

const options = readOptions(import.meta.url, {
  step: { type: "string", multiple: true, default: [] },
  failed: { type: "boolean", default: false },
  again: { type: "boolean", default: false },
  minutes: { type: "string", default: "Infinity" },
  from: { type: "string" },
  times: { type: "string", default: "1" },
  results: { type: "string" },
});
const names = steps.map(({ name }) => name);
for (const name of options.step)
  if (!names.includes(name))
    refuse(`There is no step "${name}". The steps are: ${names.join(", ")}`);
for (const [name, pattern, wanted] of [
  ["minutes", /^(\d*\.?\d+|Infinity)$/, "a number from 0"],
  ["from", /^\d{1,15}$/, "a whole number of at most 15 digits"],
  ["times", /^[1-9]\d{0,3}$/, "a whole number from 1 to 9999"],
] as const)
  if (!pattern.test(options[name] ?? "0"))
    refuse(`--${name} takes ${wanted}, not "${options[name]}".`);
if (options.again && options.step.length === 0)
  refuse("--again needs --step, which names a step to repeat.");

const release: string = JSON.parse(textOf("package.json")).version;
const volume = {
  release,
  from: options.from === undefined ? undefined : Number(options.from),
  times: Number(options.times),
};
const file = openResults(options.results ?? join(repository, RECORDS));
const logs = dirname(file);
const endMs = performance.now() + 60_000 * Number(options.minutes);
const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => stopping.abort(signal));
const setting = {
  release,
  commit: git("rev-parse", "HEAD"),
  versions: currentVersions(),
  logs,
  signal: stopping.signal,
};

const chosen = steps.filter(({ name }) => options.step.length === 0 || options.step.includes(name));
const runs = chosen.flatMap((step) =>
  commandsOf(step, volume).map((command) => ({ step, ...command })),
);
const due = runs.filter(isDue);
const finished = new Set<string>();
// A program in memory takes one core, and no timeout in it depends on the load.
const inMemory = due.filter(({ step }) => step.isInMemory);
await Promise.all([drain(inMemory), drain(inMemory)]);
await drain(due.filter(({ step }) => !step.isInMemory));

const records = currentRecords();
// A contributor who runs one step may lack the records of the others, and would erase their rows.
if (options.step.length === 0) {
  const page = join(repository, PAGE);
  writeFileSync(page, withTable(readFileSync(page, "utf8"), tableOf(steps, release, records)));
}
const verdicts = chosen.map((step) => {
  const own = runs.filter((run) => run.step === step);
  const verdict = own.some((run) => hasFailed(run, records))
    ? "failed"
    : worstVerdict(own.map(({ command }) => newestRecord(records, command)));
  console.log(`${step.name}: ${verdict}`);
  return verdict;
});
// An earlier pass does not stand in for a repetition that did not finish.
if (due.some((run) => !finished.has(run.command))) verdicts.push("incomplete");
const exitCodes = Object.entries({ failed: 1, "not run": 4, incomplete: 3, interrupted: 3 });
process.exitCode = exitCodes.find(([verdict]) => verdicts.includes(verdict))?.[1] ?? 0;

type Run = Command & { readonly step: Step };

/** A command can take an hour, so a file that cannot take its record is refused beforehand. */
function openResults(given: string): string {
  const path = resolve(given);
  try {
    if (given.endsWith("/") || statSync(path, { throwIfNoEntry: false })?.isDirectory())
      refuse(`${path} is a folder. Give --results a file, such as ${join(path, "records.jsonl")}.`);
    if (countsAsChange(dirname(path)))
      refuse(
        `The records and logs in ${dirname(path)} would change the working tree. Give --results a file outside it, or in .epoxy/.`,
      );
    // A report from a mistyped path would erase the table.
    if (options.results !== undefined && Number(options.minutes) === 0) statSync(path);
    mkdirSync(dirname(path), { recursive: true });
    appendFileSync(path, "");
    // An editor may have dropped the last newline, and the next record needs a line of its own.
    if (readRecords(path).length > 0 && !readFileSync(path, "utf8").endsWith("\n"))
      appendFileSync(path, "\n");
  } catch (error) {
    refuse(`Cannot keep the records in ${path}: ${error.message}. Give --results another file.`);
  }
  return path;
}

function currentRecords(): RunRecord[] {
  return readRecords(file).filter((record) => record.release === release);
}

function hasFailed({ command }: Run, records: readonly RunRecord[]): boolean {
  return unfixedFailures(records).some((record) => record.command === command);
}

function isDue(run: Run): boolean {
  const records = currentRecords();
  const verdict = newestRecord(records, run.command)?.verdict;
  return (
    options.again ||
    (verdict !== "passed" && verdict !== "failed") ||
    (options.failed && hasFailed(run, records))
  );
}

async function drain(queue: Run[]): Promise<void> {
  while (queue.length > 0 && performance.now() < endMs && !stopping.signal.aborted) {
    const [changed] = changedSince(setting.commit);
    if (changed !== undefined)
      refuse(
        `${changed} has changed, and a record must name its commit. Commit it, and run the command again.`,
      );
    const { step, ...command } = queue.shift();
    const record = await runCommand(step, command, setting);
    appendRecord(file, record);
    if (record.verdict === "passed" || record.verdict === "failed") finished.add(record.command);
    const detail =
      record.lacks === undefined ? `${record.seconds} s` : `the machine lacks ${record.lacks}`;
    console.log(
      `${record.verdict === "passed" ? "✔" : "✖"} ${step.name}: ${record.verdict}, ${detail}`,
    );
  }
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

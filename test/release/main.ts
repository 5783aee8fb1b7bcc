/**
 * `npm run test:release`: runs what `.ci/run` leaves out, on a committed checkout. Each command
 * appends a record to test/release/records.jsonl, and the table of docs/testing.md follows. A
 * command that has passed or failed for this version is not repeated. It exits with 1 if one of its
 * steps failed, with 4 if one has not run, and with 3 if one is incomplete or was interrupted.
 *   --step NAME     runs only this step (repeatable)
 *   --affected      also repeats each command that a change since its commit can affect
 *   --again         repeats the named steps in any case
 *   --minutes N     starts no command after this time; 0 only writes the table, and lists the
 *                   affected steps
 *   --from SEED     the first seed of the campaigns; by default it follows from the version
 *   --times N       multiplies the seeds of the campaigns
 *   --results FILE  keeps the records in this file and the logs beside it, and changes no tracked
 *                   file
 *   --save          has no effect
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { readOptions } from "../../scripts/options.mjs";
import { repository, textOf } from "../support/doc-blocks.ts";
import { affecting, changedSince, git } from "./changes.ts";
import { appendRecord, currentVersions, RECORDS, readRecords } from "./records.ts";
import { runCommand } from "./run.ts";
import { type Command, commandsOf, type Step, steps } from "./steps.ts";
import { newestRecord, PAGE, tableOf, withTable, worstVerdict } from "./table.ts";

const options = readOptions(import.meta.url, {
  step: { type: "string", multiple: true, default: [] },
  affected: { type: "boolean", default: false },
  again: { type: "boolean", default: false },
  minutes: { type: "string", default: "Infinity" },
  from: { type: "string" },
  times: { type: "string", default: "1" },
  results: { type: "string" },
  save: { type: "boolean" },
});
const names = steps.map(({ name }) => name);
for (const name of options.step)
  if (!names.includes(name))
    refuse(`There is no step "${name}". The steps are: ${names.join(", ")}`);
if (!(Number(options.minutes) >= 0) || !/^\d{1,15}$/.test(options.from ?? "0"))
  refuse("--minutes and --from take a number from 0");
if (!/^[1-9]\d{0,3}$/.test(options.times)) refuse("--times takes a number from 1 to 9999");
if (options.again && options.step.length === 0) refuse("--again needs --step");

const release: string = JSON.parse(textOf("package.json")).version;
const volume = {
  release,
  from: options.from === undefined ? undefined : Number(options.from),
  times: Number(options.times),
};
const file = options.results === undefined ? join(repository, RECORDS) : resolve(options.results);
const logs = options.results === undefined ? join(repository, ".epoxy", "release") : dirname(file);
mkdirSync(logs, { recursive: true });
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

const table = writeTable();
// The table is about the release's own seeds.
if (options.results === undefined) console.log(`\n${table}\n`);
for (const step of chosen) {
  const files = [...new Set(runs.filter((run) => run.step === step).flatMap(changesOf))];
  const more = files.length > 3 ? ` and ${files.length - 3} more` : "";
  if (files.length > 0)
    console.log(
      `${step.name} can be affected by later changes to ${files.slice(0, 3).join(", ")}${more}`,
    );
}
const verdicts = chosen.map((step) =>
  worstVerdict(runs.filter((run) => run.step === step).map(recordOf)),
);
// An earlier pass does not stand in for a repetition that did not finish.
if (due.some((run) => !finished.has(run.command))) verdicts.push("incomplete");
const exitCodes = Object.entries({ failed: 1, "not run": 4, incomplete: 3, interrupted: 3 });
process.exitCode = exitCodes.find(([verdict]) => verdicts.includes(verdict))?.[1] ?? 0;

type Run = Command & { readonly step: Step };

function recordOf({ command }: Run) {
  const current = readRecords(file).filter((record) => record.release === release);
  return newestRecord(current, command);
}

function changesOf(run: Run): string[] {
  const record = recordOf(run);
  if (record === undefined || record.lacks !== undefined) return [];
  return affecting(run.step, changedSince(record.commit));
}

function isDue(run: Run): boolean {
  const verdict = recordOf(run)?.verdict;
  return (
    options.again ||
    (verdict !== "passed" && verdict !== "failed") ||
    (options.affected && changesOf(run).length > 0)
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
    writeTable();
    const detail =
      record.lacks === undefined ? `${record.seconds} s` : `the machine lacks ${record.lacks}`;
    console.log(
      `${record.verdict === "passed" ? "✔" : "✖"} ${step.name}: ${record.verdict}, ${detail}`,
    );
  }
}

function writeTable(): string {
  const table = tableOf(steps, release, readRecords(file));
  const page = join(repository, PAGE);
  if (options.results === undefined)
    writeFileSync(page, withTable(readFileSync(page, "utf8"), table));
  return table;
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

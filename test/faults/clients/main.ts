/**
 * `npm run faults -- clients`: the TypeScript, Python and Go clients under faults.
 *   --seed TEXT          default: the time
 *   --fault NAME         only those (repeatable): frozen, partitioned, stopped, lost-responses,
 *                        cut-responses
 *   --seconds N          of each fault; default 20, which outlasts a lock's default TTL
 *   --endpoints 2|3|4    of each client; default 4, of which one is the learner
 * Exits with code 1 if a check fails, or if a pause exceeds its bound.
 */
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { withoutGo, withoutPython } from "../../clients/toolchains.ts";
import { builtAt, releases } from "../../deploy/install/releases.ts";
import { faults } from "./faults.ts";
import { type FaultName, type Report, runClients } from "./run.ts";

const WRITE_PAUSE_MS_MAX = 6_000;
const WATCH_PAUSE_MS_MAX = 12_000;

const values = readOptions(import.meta.url, {
  seed: { type: "string", default: String(Date.now()) },
  fault: { type: "string", multiple: true, default: Object.keys(faults) },
  seconds: { type: "string", default: "20" },
  endpoints: { type: "string", default: "4" },
});
const problem = withoutPython || withoutGo;
if (problem) refuse(problem);
for (const name of values.fault)
  if (!Object.hasOwn(faults, name)) refuse(`There is no fault "${name}": see --help`);
if (!(Number(values.seconds) >= 0)) refuse(`--seconds must be a number, not "${values.seconds}"`);
if (!/^[234]$/.test(values.endpoints))
  refuse(`--endpoints must be 2, 3 or 4, not "${values.endpoints}"`);

console.log(`seed ${values.seed}`);
const endings: (() => unknown)[] = [];
try {
  const report = await runClients(
    { after: (end) => void endings.unshift(end) },
    {
      seed: values.seed,
      faults: values.fault as FaultName[],
      faultMs: Number(values.seconds) * 1_000,
      endpoints: Number(values.endpoints),
      released: builtAt(releases.at(-1)),
    },
  );
  process.exitCode = print(report) ? 0 : 1;
  reportCounts({ runs: 1 });
} finally {
  for (const end of endings) await end();
}

/** @returns whether the run passed */
function print({ rows, violations, history, contenders, locks, recipes }: Report): boolean {
  const { operations, holdings, gaveUp, guarded } = history;
  const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`;
  const failures = [...violations];
  console.log("| Fault | Client | Pause of writes | Pause of the watch | Lock | Fails back |");
  console.log("| --- | --- | --: | --: | --- | --- |");
  for (const { fault, language, writePauseMs, watchPauseMs, isLockKept, failBackMs } of rows) {
    const [writes, watch] = [seconds(writePauseMs), seconds(watchPauseMs)];
    const back = failBackMs === null ? "no" : `after ${seconds(failBackMs)}`;
    console.log(
      `| ${[fault, language, writes, watch, isLockKept ? "kept" : "lost", back].join(" | ")} |`,
    );
    if (writePauseMs > WRITE_PAUSE_MS_MAX)
      failures.push(`${fault}, ${language}: writes paused for ${writes}`);
    if (watchPauseMs > WATCH_PAUSE_MS_MAX)
      failures.push(`${fault}, ${language}: the watch paused for ${watch}`);
  }
  console.log("\n| Contender | Acquisitions | Gave up |\n| --- | --: | --: |");
  for (const { name } of contenders) {
    const held = holdings.filter(({ holder }) => holder === name);
    console.log(`| ${name} | ${held.length} | ${gaveUp.filter((each) => each === name).length} |`);
  }
  const count = (wanted: string) => operations.filter(({ status }) => status === wanted).length;
  console.log(
    `\n${operations.length} calls (${count("fail")} without effect, ${count("info")} with an unknown outcome), ${holdings.length} acquisitions of locks, ${locks.handOvers()} hand-overs, ${guarded.applied + guarded.refused} guarded transactions, ${recipes.summary()}, ${failures.length} violations`,
  );
  for (const failure of failures) console.log(failure.slice(0, 3_000));
  return failures.length === 0;
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

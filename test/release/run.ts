/** Runs one command of a step, and makes its record. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { countsVariable } from "../../scripts/counts.mjs";
import { repository } from "../support/doc-blocks.ts";
import { changedSince } from "./changes.ts";
import { type RunRecord, verdictOf } from "./records.ts";
import type { Command, Step } from "./steps.ts";

export type Setting = Pick<RunRecord, "release" | "commit" | "versions"> & {
  readonly logs: string;
  readonly signal: AbortSignal;
};

export async function runCommand(
  step: Step,
  { command, seeds }: Command,
  { logs, signal, ...setting }: Setting,
): Promise<RunRecord> {
  const startedAt = new Date().toISOString();
  const record = { step: step.name, command, seeds, ...setting, startedAt };
  const lacks = step.lacks?.() ?? null;
  if (lacks !== null) return { ...record, seconds: 0, verdict: "not run", counts: {}, lacks };

  const log = join(
    logs,
    `${[step.name, seeds?.[0], startedAt.replaceAll(":", "")].filter(Boolean).join("-")}.log`,
  );
  const countsFile = `${log}.json`;
  console.log(`▶ ${step.name}: ${command} > ${relative(process.cwd(), log)}`);
  const [program, ...words] = command.split(" ");
  const output = openSync(log, "w");
  const startMs = performance.now();
  const env = { ...process.env, [countsVariable]: countsFile };
  const child = spawn(program, words, { cwd: repository, env, stdio: ["ignore", output, output] });
  closeSync(output);
  // The terminal sends Ctrl-C to the command itself.
  const forward = () => signal.reason === "SIGTERM" && child.kill("SIGTERM");
  signal.addEventListener("abort", forward);
  const [exitCode] = await once(child, "exit");
  signal.removeEventListener("abort", forward);

  const counts = existsSync(countsFile) ? JSON.parse(readFileSync(countsFile, "utf8")) : {};
  rmSync(countsFile, { force: true });
  // After an edit, the commit no longer describes what ran.
  const isWhole = !signal.aborted && changedSince(setting.commit).length === 0;
  const verdict = isWhole ? verdictOf(exitCode, counts, step.maySkip === true) : "interrupted";
  return { ...record, seconds: Math.round((performance.now() - startMs) / 1_000), verdict, counts };
}

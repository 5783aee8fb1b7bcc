/**
 * The evidence of a release: one line of JSON for each run of a command. Records are only ever
 * appended.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { availableParallelism, cpus, totalmem, type } from "node:os";
import { join } from "node:path";
import type { Counts } from "../../scripts/counts.mjs";
import { findPostgres, findRedis, findTemporal, outputOf } from "../../scripts/tools.mjs";

/** Git ignores the file. It is attached to the release instead. */
export const RECORDS = ".epoxy/release/records.jsonl";

export type Verdict = "passed" | "failed" | "incomplete" | "interrupted" | "not run";
export type RunRecord = {
  readonly release: string;
  readonly step: string;
  readonly commit: string;
  readonly command: string;
  /** The first and the last seed. Absent if the command has its own fixed seeds, or none. */
  readonly seeds?: readonly [number, number];
  readonly versions: Readonly<Record<string, string>>;
  readonly startedAt: string;
  readonly seconds: number;
  readonly verdict: Verdict;
  readonly counts: Counts;
  /** What the machine lacked for a command that did not run. */
  readonly lacks?: string;
};

export function readRecords(file: string): RunRecord[] {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  return lines.flatMap((line, index) => {
    if (line.trim() === "") return [];
    try {
      const record = JSON.parse(line);
      if (typeof record.verdict === "string" && record.counts instanceof Object) return [record];
    } catch {
      // The error below names the line, which that of the parser does not.
    }
    throw new Error(`its line ${index + 1} is not a record of the release tests`);
  });
}

export function appendRecord(file: string, record: RunRecord): void {
  appendFileSync(file, `${JSON.stringify(record)}\n`);
}

/**
 * An exit code of 0 is not enough, since a campaign also has it if it left out cases, or ran none.
 */
export function verdictOf(exitCode: number | null, counts: Counts, maySkip: boolean): Verdict {
  if (exitCode !== 0) return "failed";
  const [figure = 0] = Object.values(counts);
  return figure > 0 && (maySkip || !counts["skipped"]) ? "passed" : "incomplete";
}

/** The programs that a command finds on this machine, unless it names others. */
export function currentVersions(): Record<string, string> {
  const postgres = findPostgres();
  const programs = {
    node: "node",
    npm: "npm",
    redis: findRedis(),
    postgres: postgres && join(postgres, "postgres"),
    temporal: findTemporal(),
  };
  const versions = Object.entries(programs).flatMap(([name, program]) => {
    const output = (program && outputOf(program, "--version")) ?? "";
    // Some builds of the Temporal CLI call themselves 0.0.0, so this takes the version of its
    // server.
    const version = /\d+(\.\d+)+/.exec(output.split("(Server ").at(-1))?.[0];
    return version === undefined ? [] : [[output.startsWith("Valkey") ? "valkey" : name, version]];
  });
  const machine = `${type()}, ${availableParallelism()} × ${cpus()[0]?.model}, ${Math.round(totalmem() / 2 ** 30)} GiB`;
  return { ...Object.fromEntries(versions), machine };
}

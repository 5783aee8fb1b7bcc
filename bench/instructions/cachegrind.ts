/**
 * Instruction counts from cachegrind. It writes a count only when a process ends, but a forked
 * process starts with the count of its parent. So a fork that ends at once is a run that only
 * warmed up, and the warm-up need not run twice.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CommandError } from "../../cli/exit.ts";
import { onPath } from "../../scripts/tools.mjs";

export type Counter = {
  /** The command that runs this one and counts. */
  command(counted: readonly string[]): string[];
  /** The count of the fork that has ended since the last call. */
  takeCount(): number;
};

export const noCounter: Counter = { command: (counted) => [...counted], takeCount: () => 0 };

/** @param folder for the files of cachegrind */
export function createCounter(folder: string): Counter {
  const valgrind = onPath("valgrind");
  if (valgrind === null)
    throw new CommandError(
      "valgrind is not on PATH: install it, or use --profile, which does not need it",
    );
  mkdirSync(folder);
  const flags = [
    "--tool=cachegrind",
    "--cache-sim=no",
    `--cachegrind-out-file=${join(folder, "%p")}`,
    `--log-file=${folder}.log`,
  ];
  return {
    command: (counted) => [valgrind, ...flags, ...counted],
    takeCount() {
      const files = readdirSync(folder).map((name) => join(folder, name));
      const count =
        files.length === 1
          ? /^summary: (\d+)/m.exec(readFileSync(files[0] as string, "latin1"))?.[1]
          : undefined;
      if (count === undefined)
        throw new CommandError(
          `cachegrind wrote no count for a fork:\n${readFileSync(`${folder}.log`, "utf8")}`,
        );
      for (const file of files) rmSync(file);
      return Number(count);
    },
  };
}

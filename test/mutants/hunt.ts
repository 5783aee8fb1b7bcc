/** Runs a mutant's tests and the simulator against it. */
import { spawn } from "node:child_process";
import type { Mutant, TestRef } from "./mutant.ts";
import type { SeedsResult } from "./seeds.ts";
import { plant } from "./tree.ts";

/** Every mutant and the unchanged code run the same seeds. */
export const SEEDS = { from: 1, count: 40, operations: 60 };
const TEST_SECONDS_MAX = 120;
/** The name of the unchanged code. */
export const NO_MUTANT = "none";
/**
 * An error of the replacement text itself. The simulator and the schedules may report only its
 * message.
 */
const INVALID_CODE =
  /^.*(?:ReferenceError|SyntaxError|\w is not defined\b|before initialization).*$/m;

export type Hunt = {
  readonly name: string;
  /** The name of the test that caught it, or null if none of its tests did. */
  readonly test: string | null;
  /** null if the simulator did not run, or if the mutant is broken. */
  readonly seeds: SeedsResult | null;
  /**
   * The error of a mutant whose code is invalid. Such a mutant fails tests without planting its
   * bug, so it is not caught.
   */
  readonly broken: string | null;
};

/** @param options.seedsSeconds the simulator's time limit, or 0 to skip the simulator */
export async function hunt(
  mutant: Mutant | null,
  options: { readonly tests: readonly TestRef[]; readonly seedsSeconds: number },
): Promise<Hunt> {
  const { folder, remove } = plant(mutant);
  try {
    let result: Hunt = { name: mutant?.name ?? NO_MUTANT, test: null, seeds: null, broken: null };
    for (const each of options.tests) {
      result = { ...result, ...(await runTest(folder, each)) };
      if (result.test !== null || result.broken !== null) break;
    }
    if (result.broken !== null || options.seedsSeconds === 0) return result;
    return { ...result, ...(await runSimulator(folder, options.seedsSeconds)) };
  } finally {
    remove();
  }
}

async function runTest(folder: string, { file, name }: TestRef): Promise<Partial<Hunt>> {
  const args = ["--test", "--test-reporter=tap", `--test-timeout=${TEST_SECONDS_MAX * 1000}`];
  if (name !== null) args.push(`--test-name-pattern=${name}`);
  const { code, output } = await run(folder, [...args, file]);
  if (code === 0) return {};
  const invalid = INVALID_CODE.exec(output);
  if (invalid !== null) return { broken: `${file}: ${invalid[0].trim()}` };
  const failed = [...output.matchAll(/^\s*not ok \d+ - (.*)$/gm)]
    .map((match) => match[1] ?? "")
    .find((each) => !each.endsWith(".ts"));
  if (failed === undefined) return { broken: `${file} does not run:\n${output}` };
  // A schedule is identified by the name of its script.
  return {
    test: file.includes("scenarios")
      ? failed.replace(/:.*/, "")
      : `${file.replace(/^test\/|\.test\.ts$/g, "")}: ${failed}`,
  };
}

async function runSimulator(folder: string, secondsMax: number): Promise<Partial<Hunt>> {
  const { output } = await run(folder, ["test/mutants/main.ts", "--seeds-only", `${secondsMax}`]);
  const line = output.trim().split("\n").at(-1) ?? "";
  if (!line.startsWith("{")) return { test: null, broken: "the simulator does not run" };
  const seeds = JSON.parse(line) as SeedsResult;
  const invalid = INVALID_CODE.exec(seeds.detail ?? "");
  return invalid === null
    ? { seeds }
    : { test: null, broken: `the simulator: ${invalid[0].trim()}` };
}

function run(
  folder: string,
  args: readonly string[],
): Promise<{ readonly code: number | null; readonly output: string }> {
  return new Promise((resolve, reject) => {
    // With this variable, a nested test runner would report to the outer one.
    const { NODE_TEST_CONTEXT: _, ...env } = process.env as Record<string, string | undefined>;
    const child = spawn(process.execPath, ["--import", "tsx", ...args], {
      cwd: folder,
      stdio: ["ignore", "pipe", "ignore"],
      env,
    });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => {
      output += chunk;
    });
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, output }));
  });
}

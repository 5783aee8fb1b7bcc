// Starts the programs behind the npm scripts.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "./setup/run.mjs";
import { storesOfDev, storesOfProgram } from "./setup/stores.mjs";
import { setup } from "./setup.mjs";

/**
 * Runs the set-up, and then a command of `epoxy` with the arguments of this process. It runs in
 * this process, so it gets npm's signals.
 *
 * @param {string} command
 */
export async function runEpoxyAfterSetup(command) {
  await setup({ stores: command === "dev" ? storesOfDev(process.argv.slice(2)) : ["redis"] });
  const launcher = join(root, "cli", "epoxy.mjs");
  process.argv.splice(1, 1, launcher, command);
  await import(pathToFileURL(launcher).href);
}

/**
 * Runs the set-up, and then a TypeScript program with the arguments of this process.
 *
 * @param {string} program its path from the root
 * @param {readonly string[]} nodeOptions
 */
export async function runAfterSetup(program, nodeOptions = []) {
  await setup({ stores: storesOfProgram(process.argv.slice(2)) });
  handOver([
    process.execPath,
    ...nodeOptions,
    "--import",
    "tsx",
    join(root, program),
    ...process.argv.slice(2),
  ]);
}

/**
 * Runs a program in place of this process: it gets the signals, and its exit code is passed on.
 *
 * @param {readonly [string, ...string[]]} words
 */
export function handOver([program, ...args], env = process.env) {
  const child = spawn(program, args, { env, stdio: "inherit" });
  // The terminal sends Ctrl-C to the child too. This process must not end before the child.
  process.on("SIGINT", () => undefined);
  for (const signal of /** @type {const} */ (["SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.once("exit", (code) => process.exit(code ?? 1));
}

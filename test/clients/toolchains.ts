/**
 * Python and Go, for the tests that need them: the reasons to skip, and a virtual environment with
 * the Python client. In CI, a skip for one of these reasons fails the run.
 */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../scripts/setup/run.mjs";
import { hasPython, noTelemetry, outputOf, pythonWanted } from "../../scripts/tools.mjs";

export const pythonClient = join(root, "clients", "python");
export const goClient = join(root, "clients", "go");
export const goPrograms = join(root, "test", "clients", "go-programs");

export const withoutPython = !hasPython() && `${pythonWanted} is not installed`;
export const withoutGo =
  Number(/go1\.(\d+)/.exec(outputOf("go", "version") ?? "")?.[1] ?? 0) < 26 &&
  "Go 1.26 or newer is not installed";

/**
 * Creates a virtual environment in `folder`, which the caller deletes, and returns its `python`.
 *
 * @param requirements the arguments of `pip install`
 */
export async function installPythonClient(
  folder: string,
  requirements: readonly string[] = [pythonClient],
): Promise<string> {
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, { env: { ...process.env, ...noTelemetry } });
  const python = join(folder, ".venv", "bin", "python");
  await run("python3", "-m", "venv", join(folder, ".venv"));
  await run(python, "-m", "pip", "install", "--quiet", ...requirements);
  return python;
}

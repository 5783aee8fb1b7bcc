/**
 * The linters of all Python code, and the Python client's tests, with the tools and the settings of
 * the client's pyproject.toml.
 */
import { join } from "node:path";
import { test } from "node:test";
import { root } from "../../scripts/setup/run.mjs";
import { checkoutFiles } from "../support/checkout-files.ts";
import { workFolder } from "../support/work-folder.ts";
import { installPythonClient, pythonClient, withoutPython } from "./toolchains.ts";

test("all Python code passes its checks", { skip: withoutPython }, async (t) => {
  const { folder, run } = workFolder(t);
  const python = await installPythonClient(folder, [`${pythonClient}[dev]`]);
  const files = checkoutFiles().filter((path) => /\.pyi?$/.test(path));
  // Tests are not type-checked, except for the program that shows that old code still compiles.
  const typed = files.filter((path) => !/(^|\/)tests?\/(?!program_of_)/.test(path));
  // No tool may leave its cache in the checkout.
  for (const [command, paths] of [
    ["ruff check --no-cache --config pyproject.toml", files],
    ["ruff format --check --no-cache --config pyproject.toml", files],
    ["mypy --strict --cache-dir=/dev/null", typed],
    ["pytest -p no:cacheprovider", []],
  ]) {
    const args = paths.map((path) => `"${join(root, path)}"`).join(" ");
    await t.test(command, () =>
      run(`cd "${pythonClient}"; PYTHONDONTWRITEBYTECODE=1 "${python}" -m ${command} ${args}`),
    );
  }
});

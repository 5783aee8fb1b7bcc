/** The Python client's own checks and tests, with the tools that its pyproject.toml pins. */
import { test } from "node:test";
import { workFolder } from "../support/work-folder.ts";
import { installPythonClient, pythonClient, withoutPython } from "./toolchains.ts";

test("the Python client passes its checks", { skip: withoutPython }, async (t) => {
  const { folder, run } = workFolder(t);
  const python = await installPythonClient(folder, [`${pythonClient}[dev]`]);
  // No tool may leave its cache in the checkout.
  for (const command of [
    "ruff check --no-cache",
    "ruff format --check --no-cache",
    "mypy --strict --cache-dir=/dev/null",
    "pytest -p no:cacheprovider",
  ])
    await t.test(command, () =>
      run(`cd "${pythonClient}"; PYTHONDONTWRITEBYTECODE=1 "${python}" -m ${command}`),
    );
});

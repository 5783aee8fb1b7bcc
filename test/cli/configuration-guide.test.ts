/**
 * test/cluster/one-cluster/docs.ts runs the same guide with real processes, but does not check its
 * diff.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { blocksOf, patternOf } from "../support/doc-blocks.ts";
import { importStage } from "./import-stage.ts";

test("the configuration guide leads from a git folder through its diff to a rollback", async (t) => {
  const { run, root, stored } = await importStage(t);
  const cwd = process.cwd();
  process.chdir(root);
  t.after(() => process.chdir(cwd));
  let printed = "";
  async function runLine(line: string): Promise<void> {
    const [command, expected] = line.split(/\s+# => /);
    if (!command.startsWith("epoxy "))
      return void execFileSync("sh", ["-ec", command], { env: { PATH: process.env["PATH"] } });
    const { code, stdout, stderr } = await run(command.slice("epoxy ".length));
    assert.equal(code, 0, `${command}: ${stderr}`);
    if (expected !== undefined) assert.match(stdout.trim(), patternOf(expected));
    printed = stdout;
  }
  for (const { language, text } of blocksOf("docs/guides/configuration.md")) {
    if (language === "diff") assert.equal(printed, text);
    else for (const line of text.trim().split(/\n(?!# => )/)) await runLine(line);
  }
  assert.deepEqual(await stored(), {
    "storefront/banner": "Spring sale\n",
    "storefront/db.yaml": "host: db-1\npool: 10\n",
  });
});

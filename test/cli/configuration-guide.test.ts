/**
 * test/cluster/one-cluster/docs.ts runs the same guide with real processes, but does not check its
 * diff.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { blocksOf, checkPrinted } from "../support/doc-blocks.ts";
import { importStage } from "./import-stage.ts";

test("the configuration guide leads from a git folder through its diff to a rollback", async (t) => {
  const { run, root, stored } = await importStage(t);
  const cwd = process.cwd();
  process.chdir(root);
  t.after(() => process.chdir(cwd));
  async function runLine(command: string): Promise<string> {
    if (!command.startsWith("epoxy "))
      return `${execFileSync("sh", ["-ec", command], { env: { PATH: process.env["PATH"] } })}`;
    const { code, stdout, stderr } = await run(command.slice("epoxy ".length));
    assert.equal(code, 0, `${command}: ${stderr}`);
    return stdout;
  }
  let outputs: string[] = [];
  for (const block of blocksOf("docs/guides/configuration.md")) {
    if (block.language === "diff") assert.equal(outputs.at(-1), block.text);
    if (block.language !== "sh") continue;
    outputs = [];
    for (const line of block.text.trim().split("\n")) outputs.push(await runLine(line));
    checkPrinted(block, outputs);
  }
  assert.deepEqual(await stored(), {
    "storefront/banner": "Spring sale\n",
    "storefront/db.yaml": "host: db-1\npool: 10\n",
  });
});

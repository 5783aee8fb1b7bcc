/** Follows docs/tutorial.md on a cluster of its own. Each shell block is pasted into zsh. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { freeBase } from "../support/cluster.ts";
import { runDev } from "../support/dev-process.ts";
import { type Block, blocksOf, checkPrinted, repository } from "../support/doc-blocks.ts";
import { eventually, scaled } from "../support/wait.ts";
import { paste, withoutZsh } from "../support/zsh.ts";

const page = "docs/tutorial.md";
/** A block may start a datacenter and wait until it votes. */
const blockTimeoutMs = scaled(120_000);
const retryEveryMs = 500;

test("the tutorial works as written", { skip: withoutZsh }, async (t) => {
  const port = await freeBase();
  const [start, ...blocks] = blocksOf(page).filter(({ language }) => language !== "text");
  const options = /^npm start -- (.*)$/m.exec(start?.text ?? "")?.[1];
  assert.ok(options !== undefined, "the first block starts the cluster");
  const signal = blocks.findIndex(({ text }) => text.includes(" workflow signal "));
  assert.ok(signal !== -1 && blocks[signal + 1]?.output, "a block shows the effect of a signal");
  await runDev(t, port, options.split(" ")).untilPrinted(/Ctrl-C.*\n/);

  const env = { ...process.env, EPOXY_API: `http://127.0.0.1:${port + 10}` };
  async function follow(block: Block): Promise<boolean> {
    const code = onPort(port, block.text);
    checkPrinted(block, await paste(code, { cwd: repository, env, timeoutMs: blockTimeoutMs }));
    return true;
  }
  for (const [index, block] of blocks.entries()) {
    // A signal returns before its change is made.
    if (index === signal + 1)
      await eventually(
        "the signal has its effect",
        blockTimeoutMs,
        () => follow(block),
        retryEveryMs,
      );
    else await follow(block);
  }
});

/** Moves the page's ports from base 7100 to the test's base. */
function onPort(port: number, text: string): string {
  return text
    .replaceAll(/(?<=127\.0\.0\.1:)71(\d\d)\b/g, (_, offset: string) => `${port + Number(offset)}`)
    .replaceAll(/^node cli\/epoxy\.mjs dev .*$/gm, `$& --port ${port}`);
}

/**
 * Follows docs/tutorial.md on a cluster of its own. Each shell block is pasted into zsh. The JSON
 * block, which a reader pastes into Temporal's UI, is sent as the same update through the Temporal
 * CLI.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { freeBase } from "../support/cluster.ts";
import { runDev, temporaryFolder } from "../support/dev-process.ts";
import { blocksOf, checkPrinted, repository } from "../support/doc-blocks.ts";
import { scaled } from "../support/wait.ts";
import { paste, startZsh, withoutZsh } from "../support/zsh.ts";
import { temporalCli } from "../workflows/support/temporal.ts";

const page = "docs/tutorial.md";
const run = promisify(execFile);
/** A block may start a datacenter and wait until it votes. */
const blockTimeoutMs = scaled(120_000);

test("the tutorial works as written", { skip: withoutZsh }, async (t) => {
  const port = await freeBase();
  const [start, ...blocks] = blocksOf(page).filter(({ language }) => language !== "text");
  const options = /^npm start -- (.*)$/m.exec(start?.text ?? "")?.[1];
  assert.ok(options !== undefined, "the first block starts the cluster");
  await runDev(t, port, options.split(" ")).untilPrinted(/Ctrl-C.*\n/);

  const env = { ...process.env, EPOXY_API: `http://127.0.0.1:${port + 10}` };
  for (const block of blocks) {
    const { language, how, text } = block;
    const code = onPort(port, text);
    if (language === "json") await sendUpdate(port, "addReplica", code);
    else if (how === "stays up") startInBackground(t, code);
    else
      checkPrinted(block, await paste(code, { cwd: repository, env, timeoutMs: blockTimeoutMs }));
  }
});

/** Moves the page's ports from base 7100 to the test's base. */
function onPort(port: number, text: string): string {
  return text
    .replaceAll(
      /(?<=127\.0\.0\.1:|--port )71(\d\d)\b/g,
      (_, offset: string) => `${port + Number(offset)}`,
    )
    .replaceAll(/^node cli\/epoxy\.mjs dev .*$/gm, `$& --port ${port}`);
}

async function sendUpdate(port: number, name: string, input: string): Promise<void> {
  const target = [
    "--address",
    `127.0.0.1:${port + 1}`,
    "--workflow-id",
    "epoxy/default/coordinator",
  ];
  await run(
    temporalCli(),
    ["workflow", "update", "execute", ...target, "--name", name, "--input", input],
    { timeout: blockTimeoutMs },
  );
}

/**
 * The shell kills its process group when its standard input closes, so the jobs end even if the
 * test is killed.
 */
function startInBackground(t: TestContext, code: string): void {
  const env = { ...process.env, TMPDIR: temporaryFolder(t) };
  const shell = startZsh(`${code}read -r; kill -KILL 0`, { cwd: repository, env });
  for (const stream of [shell.stdout, shell.stderr]) stream.resume();
  const exited = once(shell, "exit");
  t.after(async () => {
    shell.stdin.end();
    await exited;
  });
}

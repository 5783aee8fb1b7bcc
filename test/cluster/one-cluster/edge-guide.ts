/** Runs the code of the guide to edge regions. The learner is removed before docs.ts runs. */
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { directCommand } from "../../../cli/dev/invocation.ts";
import { bodyOf } from "../../support/api.ts";
import { blocksOf, checkOutput, checkPrinted, repository } from "../../support/doc-blocks.ts";
import { hangTimeoutMs } from "../../support/wait.ts";
import { paste, withoutZsh } from "../../support/zsh.ts";
import { cluster } from "./cluster.ts";

const PAGE = "docs/guides/edge-regions.md";

const blockOf = (language: string) =>
  blocksOf(PAGE).findLast((block) => block.language === language);

const onPort = (text: string) =>
  text.replaceAll(/:71(\d\d)\b/g, (_, port) => `:${cluster.port + Number(port)}`);

async function outputOf(program: string, args: readonly string[]): Promise<string> {
  const options = { cwd: repository, timeout: hangTimeoutMs };
  return (await promisify(execFile)(program, args, options)).stdout;
}

describe("the guide to edge regions", () => {
  test("its commands print what it says", { skip: withoutZsh }, async () => {
    const block = blockOf("sh");
    const code = `epoxy() { ${directCommand} "$@"; }\n${onPort(block.text)}`;
    const outputs = await paste(code, { cwd: repository, env: process.env });
    checkPrinted({ ...block, output: onPort(block.output) }, outputs);
  });

  test("its program prints what it says", async () => {
    const code = onPort(blockOf("ts").text).replace(
      '"epoxy-client"',
      '"./epoxy-client/src/client.ts"',
    );
    const args = ["--import", "tsx", "--input-type", "module", "--eval", code];
    checkOutput(PAGE, code, await outputOf(process.execPath, args));
    bodyOf(await cluster.api(1).request("DELETE", "/v1/kv/edge%2Fnames%2Fada"), 200);
  });
});

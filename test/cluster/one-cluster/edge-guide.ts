/** Runs the code of the guide to edge regions. The learner is removed before docs.ts runs. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { launcher } from "../../../cli/package-root.ts";
import { bodyOf } from "../../support/api.ts";
import { blocksOf, checkOutput, repository } from "../../support/doc-blocks.ts";
import { hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

const PAGE = "docs/guides/edge-regions.md";

function codeOf(language: string): string {
  const { text } = blocksOf(PAGE).findLast((block) => block.language === language);
  return text.replaceAll(/:71(\d\d)\b/g, (_, port) => `:${cluster.port + Number(port)}`);
}

async function outputOf(program: string, args: readonly string[]): Promise<string> {
  const options = { cwd: repository, timeout: hangTimeoutMs };
  return (await promisify(execFile)(program, args, options)).stdout;
}

describe("the guide to edge regions", () => {
  test("its commands print what it says", async () => {
    const code = codeOf("sh");
    const prelude = `epoxy() { '${process.execPath}' '${launcher}' "$@"; echo; }`;
    const lines = (await outputOf("bash", ["-ec", `${prelude}\n${code}`])).split("\n");
    const expected = Array.from(code.matchAll(/# => (.*)/g), ([, text]) => text);
    assert.deepEqual(
      lines.filter((line) => expected.includes(line)),
      expected,
    );
  });

  test("its program prints what it says", async () => {
    const code = codeOf("ts").replace('"epoxy-client"', '"./epoxy-client/src/client.ts"');
    const args = ["--import", "tsx", "--input-type", "module", "--eval", code];
    checkOutput(PAGE, code, await outputOf(process.execPath, args));
    bodyOf(await cluster.api(1).request("DELETE", "/v1/kv/edge%2Fnames%2Fada"), 200);
  });
});

/**
 * The operator's shell, in the node's network. It runs the guide's blocks, and keeps exported
 * variables between them.
 */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { type Block, blocksOf, textOf } from "../../support/doc-blocks.ts";
import { eventually } from "../../support/wait.ts";
import type { KubeNode } from "../node/index.ts";
import { containerTimeoutMs, output, quote } from "../node/shell.ts";
import { regions } from "./regions.ts";

const PAGE = "docs/operating/kubernetes.md";
const PRELUDE = "set -o pipefail; source ./exported";

export type Workstation = ReturnType<typeof createWorkstation>;
type RequestOptions = {
  readonly method?: string;
  readonly body?: string;
  readonly header?: string;
  readonly tokenFile?: string;
};

export function createWorkstation(node: KubeNode) {
  const blocks = blocksOf(PAGE).filter(({ where }) => where !== null);
  const played = new Set<Block>();
  const children: ChildProcess[] = [];
  /** The output of a script that must succeed. */
  const run = (script: string) => output(node, `${PRELUDE}\n${script}`);
  const succeeds = async (script: string) => (await node.run(`${PRELUDE}\n${script}`)).code === 0;
  return {
    run,
    succeeds,
    json: async (script: string) => JSON.parse(await run(script)),
    until: (script: string) =>
      eventually(script, containerTimeoutMs, () => succeeds(script), 1_000),
    /** Runs the block with this index below a heading of the guide. */
    async play(heading: string, index = 0): Promise<string> {
      const block = blocks.filter((each) => headingOf(each) === heading)[index];
      assert.ok(block !== undefined, `${PAGE} has no block ${index} under "${heading}"`);
      played.add(block);
      // The exit code of a list such as `a && b` counts too, which `bash -e` ignores.
      const printed = await run(
        `exec 2>&1\n${block.text}\ncode=$?; export -p > exported; exit $code`,
      );
      console.log(`  ${PAGE}:${block.line}\n${printed.replaceAll(/^/gm, "    ")}`);
      return printed;
    },
    unplayed: () =>
      blocks.filter((block) => !played.has(block)).map(({ line }) => `${PAGE}:${line}`),
    /**
     * One request through a region's client Service, without a retry. The status is 0 if there was
     * no response.
     */
    async request(
      region: string,
      path: string,
      { method = "GET", body, header, tokenFile }: RequestOptions = {},
    ) {
      const args = [
        "--request",
        method,
        ...(body === undefined ? [] : ["--data", body]),
        ...(header ? ["--header", header] : []),
      ];
      const token = `--header "Authorization: Bearer $(cat ${tokenFile ?? "secrets/paris/admin-token"})"`;
      const curl = `curl --silent --max-time 120 --cacert secrets/ca.crt --write-out '\\n%{http_code}:' ${token}`;
      const printed = await run(
        `${curl} ${quote(...args, `https://api.${region}.example.com:7110${path}`)} || true`,
      );
      return { status: Number(printed.slice(-4, -1)), body: printed.slice(0, -4).trim() };
    },
    /** Starts a script that ends with `close` at the latest. */
    spawn(script: string): ChildProcess {
      const child = node.spawn(`${PRELUDE}\n${script}`, { stdio: ["pipe", "pipe", "inherit"] });
      children.push(child);
      return child;
    },
    close(): void {
      for (const child of children) if (child.exitCode === null) child.kill();
    },
    async diagnostics(): Promise<string> {
      const logs = (region: string) =>
        `kubectl --namespace ${region} logs --selector app.kubernetes.io/name=epoxy --all-containers --prefix --tail 15 --ignore-errors`;
      const events =
        "kubectl get events --all-namespaces --field-selector type=Warning --sort-by lastTimestamp | tail -n 15";
      const { stdout } = await node.run(
        ["set +e", ...regions.map(logs), events, "kubectl get pods,pvc --all-namespaces"].join(
          "\n",
        ),
      );
      return stdout;
    },
  };
}

function headingOf({ line }: Block): string | undefined {
  const above = textOf(PAGE).split("\n").slice(0, line);
  return above.findLast((text) => /^##+ /.test(text))?.replace(/^#+ (\d\. )?/, "");
}

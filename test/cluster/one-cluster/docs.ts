/**
 * Runs the code blocks of README.md and docs/. Each shell block is pasted into zsh, and the
 * TypeScript of a page runs as one program. The pages use the ports of `epoxy dev`.
 * test/support/doc-blocks.ts describes the words on a fence, and how the output is checked.
 */
import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { launcher } from "../../../cli/package-root.ts";
import { apiAt, bodyOf } from "../../support/api.ts";
import { installPacked } from "../../support/client-package.ts";
import {
  type Block,
  blocksOf,
  checkOutput,
  checkPrinted,
  docPages,
  repository,
} from "../../support/doc-blocks.ts";
import { startRedis, type TestRedis } from "../../support/redis.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { paste, withoutZsh } from "../../support/zsh.ts";
import { cluster } from "./cluster.ts";

const run = promisify(execFile);
/**
 * The tutorial stops and adds datacenters, so it is tested on a cluster of its own. test/clients
 * runs the other two.
 */
const elsewhere = ["docs/tutorial.md", "docs/python.md", "docs/go.md"];
const pages = ["README.md", ...docPages]
  .filter((page) => !elsewhere.includes(page))
  .filter((page) =>
    blocksOf(page).some(
      ({ language, how }) => ["sh", "ts"].includes(language) && how !== "not run",
    ),
  );

describe("the documents' code runs", () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-docs-"));
  const redises: TestRedis[] = [];
  const up: ChildProcess[] = [];
  before(async () => {
    for (let i = 0; i < 2; i++) redises.push(await startRedis());
    // As an installed package has them.
    mkdirSync(join(folder, "bin"));
    symlinkSync(launcher, join(folder, "bin", "epoxy"));
    installPacked(folder);
    writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
    const example =
      blocksOf("docs/configuration.md").find(({ language }) => language === "json")?.text ?? "";
    writeFileSync(join(folder, "epoxy.json"), mapped("docs/operating.md", example));
  });
  after(async () => {
    await endAll();
    for (const redis of redises) await redis.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  /**
   * Replaces the default addresses in a page with the test's: Epoxy's ports from 7100, two Redis
   * ports, and Temporal's.
   */
  const mapped = (page: string, text: string) =>
    text
      .replaceAll(
        /127\.0\.0\.1:71(\d\d)\b/g,
        (_, port: string) =>
          `127.0.0.1:${cluster.port + Number(port) + (isOperators(page) ? 90 : 0)}`,
      )
      .replaceAll(
        /127\.0\.0\.1:63(79|80)\b/g,
        (_, port: string) => `127.0.0.1:${redises[port === "79" ? 0 : 1]?.port}`,
      )
      .replaceAll("127.0.0.1:7233", `127.0.0.1:${cluster.port + 1}`);

  /** Commands that start a datacenter begin a cluster of their own, beside the one that is up. */
  const isOperators = (page: string) => blocksOf(page).some(({ how }) => how === "stays up");
  function environmentOf(page: string): NodeJS.ProcessEnv {
    const path = `${join(folder, "bin")}${delimiter}${process.env["PATH"]}`;
    const [api, peer, metrics] = [100, 101, 109].map(
      (offset) => `127.0.0.1:${cluster.port + offset}`,
    );
    if (!isOperators(page)) return { ...process.env, PATH: path, EPOXY_API: cluster.api(1).url };
    return {
      ...process.env,
      PATH: path,
      EPOXY_CLUSTER: "documents",
      EPOXY_API: `http://${api}`,
      EPOXY_API_LISTEN: api,
      EPOXY_PEER_LISTEN: peer,
      EPOXY_METRICS_LISTEN: metrics,
      EPOXY_TOKEN: "0123456789abcdef", // of the example file
    };
  }

  async function endAll(): Promise<void> {
    for (const child of up.splice(0)) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      child.kill("SIGTERM");
      await once(child, "exit");
    }
  }

  async function startLines({ page, text }: Block, env: NodeJS.ProcessEnv): Promise<void> {
    await endAll();
    for (const line of linesOf(text)) {
      const child = spawn("bash", ["-c", `exec ${mapped(page, line)}`], {
        cwd: folder,
        env,
        stdio: "ignore",
      });
      const endWithUs = () => void child.kill("SIGKILL");
      process.once("exit", endWithUs);
      child.once("exit", () => process.off("exit", endWithUs));
      up.push(child);
    }
    const api = apiAt(env["EPOXY_API"] ?? "");
    await eventually(`what ${page} starts is live`, hangTimeoutMs, () =>
      api.request("GET", "/healthz").then(
        ({ status }) => status === 200,
        () => false,
      ),
    );
  }

  /**
   * Until the worker has started the coordinator workflow, `epoxy doctor` reports it as missing.
   */
  async function untilCoordinated({ page }: Block, env: NodeJS.ProcessEnv): Promise<void> {
    const api = apiAt(env["EPOXY_API"] ?? "");
    await eventually(`the coordinator that ${page} starts is seen`, hangTimeoutMs, async () => {
      const headers = { authorization: `Bearer ${env["EPOXY_TOKEN"]}` };
      return (
        bodyOf<{ reconfiguration: unknown }>(
          await api.request("GET", "/v1/cluster", { headers }),
          200,
        ).reconfiguration !== null
      );
    });
  }

  async function pasteBlock(block: Block, env: NodeJS.ProcessEnv): Promise<void> {
    const { page, line, text } = block;
    // The README's commands are for a checkout.
    const cwd = page === "README.md" ? repository : folder;
    const outputs = await paste(mapped(page, text), { cwd, env }).catch(({ message }: Error) =>
      assert.fail(`${page}:${line}: ${message}`),
    );
    checkPrinted(block, outputs);
  }

  async function runProgram(page: string, text: string, env: NodeJS.ProcessEnv): Promise<void> {
    writeFileSync(join(folder, "main.ts"), mapped(page, text));
    const tsc = join(repository, "node_modules", "typescript", "bin", "tsc");
    const options = [
      "--strict",
      "--exactOptionalPropertyTypes",
      "--target",
      "es2023",
      "--module",
      "nodenext",
      "--types",
      "node",
      "--typeRoots",
      join(repository, "node_modules", "@types"),
    ];
    await run(process.execPath, [tsc, ...options, "main.ts"], { cwd: folder }).catch(
      ({ stdout }: { stdout: string }) => assert.fail(`${page}: ${stdout}`),
    );
    const { stdout } = await run(process.execPath, ["main.js"], {
      cwd: folder,
      env,
      timeout: hangTimeoutMs,
    });
    checkOutput(page, text, stdout);
  }

  for (const page of pages) {
    test(page, { skip: withoutZsh }, async () => {
      const blocks = blocksOf(page);
      const env = environmentOf(page);
      for (const block of blocks.filter(({ language }) => language === "sh")) {
        if (block.how === "run") await pasteBlock(block, env);
        else if (block.how === "stays up") await startLines(block, env);
        if (block.how === "run" && block.text.startsWith("epoxy init "))
          await untilCoordinated(block, env);
      }
      await endAll();
      const program = blocks.filter(({ language, how }) => language === "ts" && how === "run");
      if (program.length > 0)
        await runProgram(page, program.map(({ text }) => text).join("\n"), env);
    });
  }
});

function linesOf(text: string): string[] {
  return text.replaceAll("\\\n", " ").trim().split(/\n+/);
}

/** The packed client in other runtimes and tools, under both package names. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { installNode } from "../../scripts/setup/toolchain.mjs";
import { apiAt } from "../support/api.ts";
import { textOf } from "../support/doc-blocks.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { checkNext } from "./next.ts";
import { documented, scenarioFiles } from "./programs.ts";
import { createProject, installTool, type Project } from "./project.ts";
import { expected, type Servers, startServers, withoutTls } from "./servers.ts";
import { serveWorker } from "./workerd.ts";

const print = "run().then((seen) => console.log(JSON.stringify(seen)));";
const save = `test("the client", async () => {
  writeFileSync("seen.json", JSON.stringify(await run()));
}, 600_000);`;
const programs = {
  "main.mjs": `import { run } from "./run.mjs"; ${print}`,
  "main.cjs": `const { run } = require("./run.cjs"); ${print}`,
  "jest.test.js": `
    const { writeFileSync } = require("node:fs");
    const { run } = require("./run.cjs");
    ${save}`,
  "vitest.test.mjs": `
    import { writeFileSync } from "node:fs";
    import { test } from "vitest";
    import { run } from "./run.mjs";
    ${save}`,
};

/** It exports inferred types, which its declaration file must be able to name. */
const typed = (name: string) => `
  import { type Client, createClient, NothingHappened } from "${name}";
  export const connect = (url: string) => createClient({ endpoints: [url] });
  export const same = (client: Client) => client;
  export async function refuse(url: string): Promise<string> {
    const client = connect(url);
    try {
      // @ts-expect-error The types are not \`any\`.
      if (url === "") await client.put("key", 7);
      await client.put("typed", "value", { ifVersion: 7 });
      return "written";
    } catch (error) {
      return error instanceof NothingHappened ? error.code : "other";
    } finally {
      await client.close();
    }
  }`;

/**
 * The program of a tool that npm installs as a package for this platform. The tool's own launcher
 * would need its install script.
 */
function binaryOf(tool: string, scope: string, path: string): string {
  const folder = join(installTool(tool), "node_modules", scope);
  const found = readdirSync(folder)
    .sort()
    .map((name) => join(folder, name, path))
    .find(existsSync);
  assert.ok(found !== undefined, `${tool} has no program for this platform in ${folder}`);
  return found;
}

/** What costs too much for CI: versions of Node, tools with Next.js, and TypeScript's `module`. */
type Costly = { readonly [Kind in "nodes" | "nexts" | "modules"]?: readonly string[] };

export function describeRuntimes({ nodes = [], nexts = [], modules = [] }: Costly = {}): void {
  describe("the packed client", () => {
    let servers: Servers;
    let stop: (() => Promise<void>) | undefined;
    let project: Project;
    before(async () => {
      project = createProject({ tools: ["jest", "vitest", "typescript-5"] });
      ({ servers, stop } = await startServers());
      project.write({ ...scenarioFiles(servers), ...programs });
    });
    after(async () => {
      project?.remove();
      await stop?.();
    });

    async function checkProgram(program: string, ...args: string[]): Promise<void> {
      const { stdout } = await project.run(program, args);
      assert.deepEqual(JSON.parse(stdout), expected(servers));
    }
    async function checkRunner(program: string, ...args: string[]): Promise<void> {
      const result = join(project.folder, "seen.json");
      rmSync(result, { force: true });
      await project.run(program, args);
      assert.deepEqual(JSON.parse(readFileSync(result, "utf8")), expected(servers));
    }

    async function checkNode(node: string): Promise<void> {
      await checkProgram(node, "main.mjs");
      await checkProgram(node, "main.cjs");
      await checkRunner(node, "node_modules/jest/bin/jest.js", "jest.test.js");
    }

    test("runs in this Node: imported, required and in Jest", () => checkNode(process.execPath));

    test("runs in Vitest", () => checkRunner("vitest", "run", "vitest.test.mjs"));

    test("runs in Bun, imported and required", async () => {
      const bun = binaryOf("bun", "@oven", "bin/bun");
      await checkProgram(bun, "--no-install", "main.mjs");
      await checkProgram(bun, "--no-install", "main.cjs");
    });

    test("runs in Deno with the network permission alone, and with the optional ones", async () => {
      const deno = binaryOf("deno", "@deno", "deno");
      const run = ["run", "--no-lock", "--allow-net=127.0.0.1,[::1],localhost"];
      await checkProgram(deno, ...run, "main.mjs");
      await checkProgram(deno, ...run, "--allow-sys=osUptime", "--allow-env", "main.mjs");
    });

    const workerd = () => binaryOf("workerd", "@cloudflare", "bin/workerd");

    test("runs in workerd, in one request after another", async (t) => {
      const plain = withoutTls(servers);
      project.write(scenarioFiles(plain));
      t.after(() => project.write(scenarioFiles(servers)));
      const source = `
        import { run } from "./run.mjs";
        export default { fetch: async () => Response.json(await run()) };`;
      const worker = apiAt(await serveWorker(t, workerd(), project, source, "2026-12-01"));
      for (let i = 0; i < 2; i++)
        assert.equal(
          (await worker.request("GET", "/", { timeoutMs: hangTimeoutMs })).text,
          JSON.stringify(expected(plain)),
        );
    });

    test("the manual's Worker serves concurrent requests at an old compatibility date", async (t) => {
      await apiAt(servers.url).put("greeting", "hello");
      const source = documented("async fetch(request, env)");
      const env = { EPOXY_API: servers.url };
      const worker = apiAt(await serveWorker(t, workerd(), project, source, "2022-11-30", env));
      const responses = await Promise.all(
        Array.from({ length: 16 }, () => worker.request("GET", "/", { timeoutMs: hangTimeoutMs })),
      );
      assert.deepEqual(new Set(responses.map(({ text }) => text)), new Set(['"hello"']));
    });

    for (const module of ["commonjs", ...modules]) {
      test(`compiles with TypeScript 5 in a CommonJS project whose "module" is ${module}`, async () => {
        // The project lacks Node's types, since the client's declarations must not need them.
        const buffer = "declare const Buffer: { from(text: string): Uint8Array };\n";
        const released = textOf("test/types/program-of-0-7-0.ts") + buffer;
        const files = {
          "first.ts": typed("epoxy-client"),
          "second.ts": typed("epoxy/client"),
          "third.ts": released.replace(/"\.\.\/.*"/, '"epoxy-client"'),
        };
        project.write(files);
        const options = ["--module", module, "--target", "es2020", "--strict", "--declaration"];
        await project.run("tsc", [...options, "--outDir", module, ...Object.keys(files)]);
        for (const name of ["first", "second"]) {
          const call = `require("./${module}/${name}.js").refuse("${servers.url}").then(console.log)`;
          assert.equal((await project.run("node", ["-e", call])).stdout, "preconditionFailed\n");
        }
      });
    }

    for (const tool of nexts)
      test(`runs in ${tool}, in both routers and both runtimes`, (t) =>
        checkNext(t, tool, servers));

    for (const version of nodes)
      test(`runs in Node ${version}: imported, required and in Jest`, () =>
        checkNode(join(installNode(version), "node")));
  });
}

/** docs/guides/testing.md, from the packed packages in a new project without Redis or Temporal. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, before, test } from "node:test";
import { createProject, installTool, type Project } from "../runtimes/project.ts";
import { blocksOf, repository, spansOf } from "../support/doc-blocks.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const tools = ["jest", "vitest"];
const page = "docs/guides/testing.md";
const blocks = blocksOf(page);
const files = Object.fromEntries(
  blocks
    .filter(({ language }) => language === "js")
    .map(({ text }) => [/^\/\/ (\S+)\n/.exec(text)[1], text]),
);

let project: Project;
let bare: NodeJS.ProcessEnv;
before(() => {
  project = createProject({ packages: ["epoxy", "epoxy-client", "epoxy-testing"], tools });
  project.write(files);
  // Only Node and the test runners are on PATH, and Epoxy's cache of programs is empty.
  const bin = join(project.folder, "bin");
  mkdirSync(bin);
  symlinkSync(process.execPath, join(bin, "node"));
  const runners = tools.map((tool) => join(installTool(tool), "node_modules", ".bin"));
  bare = { PATH: [bin, ...runners].join(delimiter), XDG_CACHE_HOME: bin, TEMPORAL_CLI: "" };
});
after(() => project?.remove());

/** Resolves only if the program succeeds, and exits by itself. */
async function run(command: string): Promise<string> {
  const [program, ...args] = command.replace("npx --no ", "").trim().split(" ");
  // The runners' default of 5 s would make the result depend on the machine's speed.
  if (tools.includes(program)) args.push(`--testTimeout=${hangTimeoutMs}`);
  const { stdout, stderr } = await project.run(program, args, bare);
  return stdout + stderr;
}

test("the guide has a test for each runner, and the project finds neither Redis nor Temporal", async () => {
  assert.equal(Object.keys(files).length, 3);
  for (const program of ["redis-server", "valkey-server", "temporal"])
    await assert.rejects(run(`${program} --version`), /ENOENT/);
});

for (const file of Object.keys(files))
  test(`${file} passes by the guide's command`, async () => {
    const { text } = blocks.find(({ language, text }) => language === "sh" && text.includes(file));
    assert.match(await run(text), /\bpass [1-9]|\b[1-9] passed/);
  });

const callOf = (name: string) => spansOf(page).find((span) => span.startsWith(name));
const underFakeTimers = `
  const server = await startTestServer();
  const client = createClient({ endpoints: [server.url] });
  await server.loseNextResponse();
  await expect(client.put("k", "v", { ttlMs: 3600000 })).rejects.toThrow("lost the response");
  expect((await client.get("k")).value).toBe("v");
  await server.advanceTime(3600000);
  expect(await client.get("k")).toBe(null);
  await client.close();
  await server[Symbol.asyncDispose]();
  await expect(server.advanceTime(1)).rejects.toThrow("is closed");`;

test("it works under Jest's fake timers, and leaves no open handle", async () => {
  project.write({
    "fake.test.cjs": `
      const { startTestServer } = require("epoxy-testing");
      const { createClient } = require("epoxy-client");
      ${callOf("jest.useFakeTimers")};
      test("fake", async () => {${underFakeTimers}});`,
  });
  assert.doesNotMatch(await run("jest --detectOpenHandles fake.test.cjs"), /open handle/);
});

test("it works under Vitest's fake timers", async () => {
  project.write({
    "fake.test.mjs": `
      import { startTestServer } from "epoxy-testing";
      import { createClient } from "epoxy-client";
      import { expect, test, vi } from "vitest";
      ${callOf("vi.useFakeTimers")};
      test("fake", async () => {${underFakeTimers}});`,
  });
  assert.match(await run("vitest run fake.test.mjs"), /1 passed/);
});

test("a hundred servers share one thread, which ends after them, and a later one gets a new thread", async () => {
  project.write({
    "many.mjs": `
      import { once } from "node:events";
      import { startTestServer } from "epoxy/testing";
      const threads = [];
      process.on("worker", (worker) => threads.push(worker));
      const first = await startTestServer();
      for (let i = 0; i < 100; i++) await (await startTestServer()).close();
      await first.close();
      threads[0].ref();
      await once(threads[0], "exit");
      const { url, close } = await startTestServer();
      const pages = await Promise.all(["/readyz", "/", "/docs"].map((path) => fetch(url + path)));
      await Promise.all(pages.map((page) => page.text()));
      await close();
      console.log(threads.length, ...pages.map(({ status }) => status));`,
  });
  assert.equal(await run("node many.mjs"), "2 200 200 200\n");
});

for (const name of ["epoxy-testing", "epoxy/testing"])
  test(`the types of ${name} compile in both module formats, and "await using" closes the server`, async () => {
    const text = `
    import { startTestServer, type TestServer } from "${name}";
    async function main(): Promise<void> {
      await using server: TestServer = await startTestServer({ port: 0 });
      await server.advanceTime(1, { keep: [] });
      // @ts-expect-error
      const misspelt = () => server.loseNextResponse({ execute: false });
    }
    void main();`;
    project.write({ "typed.mts": text, "typed.cts": text });
    const tsc = join(repository, "node_modules", "typescript", "bin", "tsc");
    const options = ["--strict", "--module", "node16", "--target", "es2022", "--types", ""];
    await project.run(process.execPath, [tsc, ...options, "typed.mts", "typed.cts"]);
    assert.equal((await run("node typed.mjs")) + (await run("node typed.cjs")), "");
  });

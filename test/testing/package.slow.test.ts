/** The package epoxy-testing, installed offline by the commands of docs/guides/testing.md. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { archiveOf, createProject, type Project } from "../runtimes/project.ts";
import { blocksOf, repository, textOf } from "../support/doc-blocks.ts";
import { freePort } from "../support/ports.ts";

const { version } = JSON.parse(textOf("package.json"));
const blockOf = (part: string) =>
  blocksOf("docs/guides/testing.md").find(({ text }) => text.includes(part)).text;

let project: Project;
const shell = (script: string) =>
  project.run("sh", ["-ec", script], {
    npm_config_offline: "true",
    npm_config_cache: join(project.folder, "empty-cache"),
    npm_config_prefix: join(project.folder, "global"),
  });
before(async () => {
  project = createProject({ packages: [] });
  for (const name of ["epoxy-client", "epoxy-testing"] as const)
    writeFileSync(join(project.folder, `${name}-${version}.tgz`), archiveOf(name));
});
after(() => project?.remove());

test("it adds one package of a few megabytes to a project, where the guide's first test passes", async () => {
  // The client's only dependency.
  await shell(`tar -czf undici.tgz -C "${repository}/node_modules" undici
    npm install --ignore-scripts ./undici.tgz`);
  await shell(blockOf("--save-dev ./"));
  const modules = join(project.folder, "node_modules");
  assert.deepEqual(
    readdirSync(modules).filter((name) => !name.startsWith(".")),
    ["epoxy-client", "epoxy-testing", "undici"],
  );
  const bytes = readdirSync(join(modules, "epoxy-testing"), { recursive: true })
    .map((file) => statSync(join(modules, "epoxy-testing", file)).size)
    .reduce((sum, size) => sum + size);
  assert.ok(bytes < 7e6, `${bytes} bytes`);

  project.write({ "session.test.mjs": blockOf("// session.test.mjs") });
  assert.match((await shell(blockOf("node --test"))).stdout, /\bpass 1\b/);
});

test("its command behaves like epoxy dev --memory, and serves all but /docs", async (t) => {
  const [install, command] = blockOf("--global").split("\n");
  await shell(install);
  const program = join(project.folder, "global", "bin", command);
  async function start(...args: string[]) {
    const child = spawn(program, args, { env: project.env, stdio: ["ignore", "pipe", "ignore"] });
    t.after(() => child.kill());
    const exited = once(child, "exit");
    const [printed] = await Promise.race([once(child.stdout, "data"), exited]);
    return { printed: `${printed}`, stop: () => child.kill("SIGINT") && exited };
  }

  const url = JSON.parse((await start("--port", "0", "--json")).printed).datacenters[0].api;
  const textAt = async (path: string) => (await fetch(url + path)).text();
  await fetch(`${url}/v1/kv/greeting`, { method: "PUT", body: "hello" });
  assert.equal(await textAt("/v1/kv/greeting"), "hello");
  const headers = { "content-type": "application/json" };
  const refused = await fetch(`${url}/v1/reads`, { method: "POST", headers, body: "{]" });
  assert.match(await refused.text(), /it is not JSON: line 1, column 2/);
  assert.match(await textAt("/"), /console\.js/);
  assert.match(await textAt("/openapi.json"), /"openapi":"3/);
  assert.ok((await textAt("/console/overview")).includes(`"${version}"`));
  assert.match(await textAt("/docs"), /"notFound".*read \/openapi\.json/);

  const port = await freePort();
  const { printed, stop } = await start("--port", `${port - 10}`);
  const suggested = /terminal: curl (\S+)/.exec(printed)[1];
  assert.equal(new URL(suggested).port, `${port}`);
  assert.equal((await fetch(suggested)).status, 200);
  await assert.rejects(shell(`"${program}" --port ${port - 10}`), /cannot listen .* EADDRINUSE/);
  assert.deepEqual(await stop(), [0, null]);

  for (const bad of ["--port 80", "--data kept"]) {
    const { stdout, stderr } = await shell(`"${program}" ${bad} || echo $?`);
    assert.equal(stdout, "2\n");
    assert.match(stderr, new RegExp(`^epoxy-testing: .*${bad.split(" ")[0]}`));
  }
});

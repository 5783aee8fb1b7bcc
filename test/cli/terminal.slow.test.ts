/** The output on a real terminal, and `epoxy bench`, which starts processes. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { freeUrl, runCli, spawnCli, startStub } from "./api-stub.ts";

/** Of util-linux: runs a command in a terminal of its own. */
const terminal = "script";

test("prints tables and escaped values on a terminal, and plain lines and raw values in a pipe", {
  skip: hasScript() ? false : "there is no `script` to make a terminal",
}, async (t) => {
  const entry = { key: "k", value: "\x1b[31mv", version: 2 };
  const stub = await startStub(() => ({
    status: 200,
    body: { ...entry, entries: [entry], cursor: null },
  }));
  t.after(() => stub.close());
  const folder = mkdtempSync(join(tmpdir(), "epoxy-terminal-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const run = join(folder, "run.sh");
  writeFileSync(
    run,
    ["get k", "list"]
      .map((words) => `"${process.execPath}" "${launcher}" --api ${stub.url} ${words}\n`)
      .join(""),
  );
  const child = spawn(terminal, ["-qec", `sh ${run}`, "/dev/null"], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  let text = "";
  for await (const chunk of child.stdout) text += chunk;
  assert.match(
    text.replaceAll("\r", ""),
    /^\\x1b\[31mv\nKEY {2}VERSION {2}VALUE\nk {4}2 {8}\\x1b\[31mv\n$/,
  );
  assert.equal((await runCli(["--api", stub.url, "list"])).stdout, "k\t2\t\\x1b[31mv\n");
  assert.equal((await runCli(["--api", stub.url, "get", "k"])).stdout, "\x1b[31mv");
});

const shortBench = ["bench", "throughput", "--clients", "1", "--warm-up", "0", "--seconds", "0.1"];

test("a benchmark uses the servers that --api names, in any position, with the token", async (t) => {
  const written = { instance: "1.1", path: "fast", results: [{ ok: true, version: 1 }] };
  const stub = await startStub(({ method }) => ({
    status: 200,
    body: method === "GET" ? { replicas: [] } : written,
  }));
  t.after(() => stub.close());
  const api = ["--api", stub.url.replace("http://", "")];
  for (const args of [
    [...api, ...shortBench],
    [...shortBench, ...api, ...api],
  ]) {
    stub.seen.length = 0;
    const { code, stderr } = await spawnCli(args, { env: { EPOXY_TOKEN: "secret" } });
    assert.equal(code, 0, stderr);
    assert.ok(
      stub.seen.length > 0 &&
        stub.seen.every(({ headers }) => headers.authorization === "Bearer secret"),
    );
  }
});

test("a benchmark of an unreachable cluster exits with 4", async () => {
  const { code, stderr } = await spawnCli([...shortBench, "--api", await freeUrl()]);
  assert.equal(code, 4, stderr);
  assert.match(stderr, /cannot reach http/);
  assert.equal((await spawnCli([...shortBench, "--api", "https://127.0.0.1"])).code, 2);
});

test("a benchmark with an unknown region exits with 2", async () => {
  const { code, stderr } = await spawnCli(["bench", "wan", "--regions", "CA,XX"]);
  assert.equal(code, 2, stderr);
  assert.match(stderr, /there is no region XX; there are CA, VA/);
});

function hasScript(): boolean {
  return (
    spawnSync("script", ["--version"], { stdio: "ignore" }).status === 0 &&
    execFileSync("uname", { encoding: "utf8" }).trim() === "Linux"
  );
}

/** `epoxy dev --memory`, on a machine without Redis and Temporal. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { runCli } from "../cli/api-stub.ts";
import { apiAt, bodyOf, errorCodeOf } from "../support/api.ts";
import { runDev } from "../support/dev-process.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { freePort } from "../support/ports.ts";

const noPrograms = { PATH: "", XDG_CACHE_HOME: "/nonexistent", TEMPORAL_CLI: "" };

test("it serves on the first datacenter's port, says that it keeps nothing, and stops on a signal", async (t) => {
  const port = await freePort();
  const dev = runDev(t, port - 10, ["--memory"], noPrograms);
  await dev.untilPrinted(/Ctrl-C/);
  assert.match(dev.output.stdout, /^This server keeps nothing/);
  const url = `http://127.0.0.1:${port}`;
  for (const words of ["put greeting hello", "get greeting", "status"]) {
    const { code, stdout, stderr } = await runCli([...words.split(" "), "--api", url]);
    assert.equal(code, 0, `${words}: ${stdout}${stderr}`);
  }
  const second = runDev(t, port - 10, ["--memory"], noPrograms);
  assert.equal(await second.exited, 1);
  assert.match(second.output.stderr, /^epoxy: cannot listen .* EADDRINUSE.* a free one\n$/);

  await dev.stop("SIGINT");
  assert.deepEqual([await dev.exited, dev.output.stderr], [0, ""]);
});

test("--port 0 --json names a free port, where the guide's requests expire a lease and lose a response", async (t) => {
  const dev = runDev(t, 0, ["--memory", "--json"], noPrograms);
  await dev.untilPrinted(/\n/);
  const api = apiAt(JSON.parse(dev.output.stdout).datacenters[0].api);
  const grant = { headers: { "content-type": "application/json" }, body: '{"ttlMs":3600000}' };
  const { id } = bodyOf(await api.request("POST", "/v1/leases", grant), 200);

  const { text } = blocksOf("docs/guides/testing.md").find(({ text }) => text.startsWith("curl"));
  await promisify(execFile)("sh", ["-ec", text.replaceAll("http://127.0.0.1:7110", api.url)]);
  assert.equal(errorCodeOf(await api.request("GET", `/v1/leases/${id}`), 404), "leaseNotFound");
  assert.equal(errorCodeOf(await api.put("order/1", "paid"), 504), "outcomeUnknown");
  assert.equal(await api.value("order/1"), "paid");
  assert.match(dev.output.stderr, /keeps nothing/);
});

test("the options of a cluster are refused with --memory", async () => {
  for (const option of ["--data=kept", "--store=postgres", "--datacenters=3", "--no-restart"]) {
    const { code, stderr } = await runCli(["dev", "--memory", option]);
    assert.equal(code, 2);
    assert.match(stderr, new RegExp(`${option.split("=")[0]} cannot be used with --memory`));
  }
});

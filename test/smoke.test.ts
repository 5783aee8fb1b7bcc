/**
 * A user's first minutes, on real Redis and Temporal: start a cluster, run the commands that it
 * suggests, use the client, press Ctrl-C.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { directCommand } from "../cli/dev/invocation.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { below, freeBase, isRunning } from "./support/cluster.ts";
import { runDev, temporaryFolder } from "./support/dev-process.ts";
import { eventually, hangTimeoutMs } from "./support/wait.ts";

test("epoxy dev serves the commands that it prints and the client, and leaves nothing behind", async (t) => {
  const port = await freeBase();
  const api = (number: number) => `http://127.0.0.1:${port + 10 * number}`;
  const dev = runDev(t, port);
  await dev.untilPrinted(/Ctrl-C.*\n/);

  const { stdout, stderr } = dev.output;
  assert.equal(stderr, "Starting 3 datacenters...\n");
  assert.equal(stdout.split("\n")[0], `Console: ${api(1)}/`);
  assert.match(
    await (await fetch(`${api(1)}/`, { headers: { accept: "text/html" } })).text(),
    /<!doctype html>/i,
  );
  assert.match(stdout, /^ID +NAME +STATUS +API +REDIS$/m);
  for (const n of [1, 2, 3])
    assert.match(stdout, new RegExp(`^${n} +dc-${n} +active +${api(n)} `, "m"));

  // The commands work in any directory.
  const cwd = temporaryFolder(t);
  const shell = async (script: string) =>
    (await promisify(execFile)("sh", ["-c", script], { cwd })).stdout;
  const [put = "", get = "", ...more] = stdout.match(/^ +node .*$/gm) ?? [];
  assert.deepEqual(more, []);
  await shell(put);
  assert.equal(await shell(get), "hello");
  assert.equal(
    await shell(`${/alias epoxy=.*/.exec(stdout)?.[0]}\n${get.replace(directCommand, "epoxy")}`),
    "hello",
  );

  const [here, there] = [2, 3].map((n) => createClient({ endpoints: [api(n)], timeoutMs: 60_000 }));
  t.after(() => Promise.all([here.close(), there.close()]));
  await here.put("smoke", "from dc-2");
  assert.equal((await there.get("smoke"))?.value, "from dc-2");
  const lock = { ttlMs: 300_000 };
  const first = await here.lock("job", lock, ({ token }) => token);
  const second = await there.lock("job", lock, ({ token }) => token);
  assert.ok(second > first, `the fencing token ${second} must be greater than ${first}`);

  const processes = below(dev.child.pid as number);
  // Nine of the datacenters, Temporal and the watchdog. Only Linux lists them.
  if (process.platform === "linux")
    assert.ok(processes.length >= 11, `only ${processes.length} processes were found`);
  assert.equal(dev.folders().length, 2, "the data and the control socket");
  dev.child.kill("SIGINT");
  assert.equal(await dev.exited, 0);
  assert.deepEqual(dev.folders(), []);
  await eventually("all processes have exited", hangTimeoutMs, () => !processes.some(isRunning));
});

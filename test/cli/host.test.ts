/** What a real `epoxy` process takes from its host: the network, variables, streams and signals. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { launcher } from "../../cli/package-root.ts";
import { temporaryFolder } from "../support/dev-process.ts";
import { killAtExit } from "../support/leftovers.ts";
import { freePort } from "../support/ports.ts";
import { testServer } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

const onLinux = { skip: process.platform !== "linux" && "needs Linux" };
const preload = fileURLToPath(new URL("../support/dual-stack.cjs", import.meta.url));
const dualStack = { NODE_OPTIONS: `--no-deprecation --require ${JSON.stringify(preload)}` };

/** Runs a script in a new folder and process group, with `epoxy` on its PATH. */
function shell(t, script, variables) {
  const folder = temporaryFolder(t);
  const epoxy = `#!/bin/sh\nexec "${process.execPath}" "${launcher}" "$@"\n`;
  writeFileSync(join(folder, "epoxy"), epoxy, { mode: 0o755 });
  const child = spawn("/bin/sh", ["-c", `exec 2>&1\n${script}`], {
    cwd: folder,
    env: { ...process.env, PATH: `${folder}:${process.env.PATH}`, ...variables },
    stdio: ["ignore", "pipe", "ignore"],
    detached: true,
  });
  killAtExit(child);
  const read = (name) =>
    existsSync(join(folder, name)) ? readFileSync(join(folder, name), "utf8") : "";
  return { child, folder, read, output: text(child.stdout) };
}

for (const command of ["health", "backup copy"])
  test(`epoxy ${command} reaches a distant dual-stack host without IPv6`, async (t) => {
    const EPOXY_API = (await testServer(t)).url.replace("127.0.0.1", "localhost");
    const { output } = shell(t, `epoxy ${command}; echo "exit $?"`, { ...dualStack, EPOXY_API });
    assert.match(await output, /exit 0\n$/);
  });

for (const command of ["health", "backup copy", "get k --timeout 1s"])
  test(`epoxy ${command} gives a reason when every address of a host fails`, async (t) => {
    const EPOXY_API = `http://ipv6.localhost:${await freePort()}`;
    const { output } = shell(t, `epoxy ${command}`, { ...dualStack, EPOXY_API });
    assert.match(await output, /ENETUNREACH/);
  });

for (const command of ["put k -", "cas k --expect good --value -", "txn -", "import -"])
  test(`epoxy ${command} refuses a folder as standard input`, async (t) => {
    const { url } = await testServer(t);
    await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "good" });
    const script = `epoxy ${command} < .; echo "exit $?"; epoxy get k`;
    assert.match(
      await shell(t, script, { EPOXY_API: url }).output,
      /^epoxy: standard input\b.* directory\nexit 1\ngood\n?$/,
    );
  });

/** The standard streams of `epoxy` are pipes that it shares with the shell whose id is in `pid`. */
async function sharedPipesBlock(t, command, isRunning, variables) {
  const script = `: | sh -c 'echo $$ > pid; exec 3<&0; epoxy ${command} <&3 & wait' 2>&1 | cat > out`;
  const { child, read, output } = shell(t, script, variables);
  try {
    await until("the command has written", () => isRunning(read("out")));
    return [0, 1, 2].map((fd) => {
      const info = readFileSync(`/proc/${read("pid").trim()}/fdinfo/${fd}`, "utf8");
      const O_NONBLOCK = 0o4000;
      return (Number.parseInt(/flags:\s+(\d+)/.exec(info)[1], 8) & O_NONBLOCK) === 0;
    });
  } finally {
    process.kill(-child.pid, "SIGKILL");
    await output;
  }
}

test("a command leaves the pipes that it shares blocking", onLinux, async (t) => {
  const { url } = await testServer(t);
  const isRunning = async (out) => {
    await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "a-value" });
    return out.includes("a-value");
  };
  const blocks = await sharedPipesBlock(t, "watch k", isRunning, { EPOXY_API: url });
  assert.deepEqual(blocks, [true, true, true]);
});

test("the log and the audit log leave the pipes that they share blocking", onLinux, async (t) => {
  const { url } = await testServer(t);
  const address = `127.0.0.1:${await freePort()}`;
  const isRunning = async (out) => {
    await fetch(`http://${address}/v1/kv/audited`, { method: "PUT" }).catch(() => {});
    return out.includes('"level"') && out.includes("audited");
  };
  const command = `consul-gateway --listen ${address} --audit-log stdout`;
  const blocks = await sharedPipesBlock(t, command, isRunning, { EPOXY_API: url });
  assert.deepEqual(blocks, [true, true, true]);
});

test("a locked command inherits no further copy of a pipe", onLinux, async (t) => {
  const { url } = await testServer(t);
  // A daemon that redirects its output would keep such a copy open, and the reader waiting.
  const script = `epoxy lock job -- sh -c 'ls -l /proc/self/fd/' 2>&1 | cat`;
  const listing = await shell(t, script, { EPOXY_API: url }).output;
  const [, pipe] = / 1 -> (pipe:.*)/.exec(listing);
  assert.equal(listing.split("\n").filter((line) => line.endsWith(pipe)).length, 2, listing);
});

test("a command ends quietly when the reader of its pipe has gone", async (t) => {
  const { url } = await testServer(t);
  await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v".repeat(500_000) });
  const script = `{ epoxy get k; echo "exit $?" >&2; } | head -c 1 > /dev/null`;
  assert.equal(await shell(t, script, { EPOXY_API: url }).output, "exit 0\n");
});

test("a locked command that was started with setsid survives a hangup", onLinux, async (t) => {
  const { url } = await testServer(t);
  const job = "echo started; until [ -e go ]; do sleep 0.05; done; echo finished";
  const script = `setsid epoxy lock nightly -- sh -c '${job}' > job.log 2>&1 & wait`;
  const { child, folder, read } = shell(t, script, { EPOXY_API: url });
  await until("the job has started", () => read("job.log") === "started\n");
  process.kill(-child.pid, "SIGHUP");
  await once(child, "exit");
  writeFileSync(join(folder, "go"), "");
  await until("the job has finished", () => read("job.log") === "started\nfinished\n");
});

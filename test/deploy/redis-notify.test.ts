/**
 * The unit of Redis's own packages has `Type=notify`, and passes only the config file. It waits
 * until Redis sends `READY=1` to the socket in NOTIFY_SOCKET.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { findRedis, onPath } from "../../scripts/tools.mjs";
import { configFolder } from "../support/certificates.ts";
import { killAtExit } from "../support/leftovers.ts";
import { freePort } from "../support/ports.ts";
import { deployed } from "../support/redis.ts";
import { until } from "../support/wait.ts";

/** Node has no Unix datagram sockets. */
const listener = `
import socket, sys
manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
manager.bind("\\0" + sys.argv[1])
print("listening", flush=True)
while True: print(manager.recv(4096).decode(), flush=True)`;

function start(t, program, args, env = {}) {
  const child = spawn(program, args, { env: { ...process.env, ...env } });
  killAtExit(child);
  const closed = once(child, "close");
  t.after(() => child.kill("SIGKILL") && closed);
  let output = "";
  child.stdout.on("data", (chunk) => (output += chunk));
  return () => output;
}

test("Redis with the shipped configuration notifies systemd", {
  skip:
    (process.platform !== "linux" && "needs Linux") ||
    (onPath("python3") === null && "Python is not installed"),
}, async (t) => {
  const port = await freePort();
  const socket = `epoxy-notify-${port}`;
  const notifications = start(t, "python3", ["-c", listener, socket]);
  await until("the socket listens", async () => notifications() !== "");
  const conf = deployed(configFolder(t, {}).folder, { port });
  const log = start(t, findRedis(), [conf], { NOTIFY_SOCKET: `@${socket}`, LC_ALL: "C" });
  await until("Redis serves", async () => log().includes("Ready to accept connections"));

  // A build without libsystemd, such as conda-forge's, reports that it has found the socket, and
  // serves all the same.
  assert.match(log(), /Supervised by systemd|compiled without libsystemd/);
  if (log().includes("Supervised by systemd"))
    await until("systemd is notified", async () => notifications().includes("READY=1"));
});

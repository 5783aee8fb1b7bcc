// Loaded by `node --import` before each process of a campaign. A server crashes, as by kill -9, at
// the step named in the file $EPOXY_TEST_FAILPOINTS/NAME.server, and a worker at that of
// NAME.worker. If the second line has a pid, it kills that process instead.
import { subscribe } from "node:diagnostics_channel";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { textOf } from "./text-of.mjs";

/** The worker reaches these steps only if its server has not yet activated the next epoch. */
const RACED_STEPS = ["before drain", "after drain", "after activate"];

const at = process.argv.indexOf("--name");
const part = ["server", "worker"].find((each) => process.argv.includes(each));
if (at >= 0 && part !== undefined) {
  const file = join(process.env.EPOXY_TEST_FAILPOINTS, `${process.argv[at + 1]}.${part}`);
  let armed = null;
  const fire = (step) => {
    if (step !== armed?.step) return;
    rmSync(file, { force: true });
    process.kill(armed.pid, "SIGKILL");
    armed = null;
  };
  // A message leaves only after the pending callbacks have run.
  subscribe("epoxy:failpoint", (step) =>
    /^\w+ sent$/.test(step) ? setTimeout(fire, 1, step) : fire(step),
  );
  if (part === "server")
    subscribe("epoxy:failpoint", (step) => {
      if (step === "after drain") awaitWorker(file.replace(/server$/, "worker"));
    });
  const poll = () => {
    const [step, pid = process.pid] = textOf(file).split("\n");
    armed = step === "" ? null : { step, pid: Number(pid) };
  };
  poll();
  setInterval(poll, 20).unref();
}

/** Blocks the server until the worker has reached its step, at which it deletes its file. */
function awaitWorker(file) {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  while (RACED_STEPS.includes(textOf(file).split("\n")[0])) Atomics.wait(cell, 0, 0, 2);
}

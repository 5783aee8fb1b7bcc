/** Runs a job, and forwards SIGTERM to it. Arguments: SOURCE MODE COMMAND… */
import { ChildProcess } from "node:child_process";
import { writeSync } from "node:fs";
import { startJob } from "../../cli/job/job.ts";

const [source, mode, ...command] = process.argv.slice(2);

if (mode === "dies") {
  // The worst moment for SIGKILL: the command runs, and `spawn` has not yet returned its pid.
  const { spawn } = ChildProcess.prototype;
  ChildProcess.prototype.spawn = function (options) {
    const result = spawn.call(this, options);
    if (!options.args.includes(command.at(-1))) return result;
    writeSync(1, `worker ${this.pid}.\n`);
    process.kill(process.pid, "SIGKILL");
  };
}

process.on("SIGTERM", () => job.signal("SIGTERM"));
const job = startJob(command, {
  env: process.env,
  stdio: ["inherit", "inherit", "inherit"],
  onLeftovers: (pids) => console.log(`waiting for ${pids.join(" ")}.`),
  source,
});
console.log(`runner ${process.pid}.`);
await job.done;

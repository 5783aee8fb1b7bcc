/** The program with which a guard (guard.ts) kills its job. The arguments are a `JobState`. */
import { type JobScope, type JobState, scanJob, send } from "./processes.ts";

/**
 * A stopped process cannot fork, and its children keep their parent. A scan is not atomic, so each
 * step is repeated.
 */
const STEPS = ["SIGSTOP", "SIGSTOP", "SIGKILL", "SIGKILL", "SIGKILL"] as const;

const scope = JSON.parse(process.env["GUARD_SCOPE"] as string) as JobScope;
const [first, ...known] = process.argv.slice(2);
let state: JobState = { first: Number(first) || null, known };
for (const name of STEPS) {
  const scanned = scanJob(scope, state);
  state = scanned.state;
  for (const { pid, group } of scanned.members)
    send(group === pid || group === state.first ? -group : pid, name);
}

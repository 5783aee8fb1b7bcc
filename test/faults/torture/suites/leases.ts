/**
 * A lock holder crashes or stalls beyond its lease, and a holder in another datacenter takes over.
 */
import { type ChildProcess, fork } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { eventually } from "../../../support/wait.ts";
import type { Run, TortureCase } from "../case.ts";
import type { HolderReport } from "../holder.ts";

const program = fileURLToPath(new URL("../holder.ts", import.meta.url));
/** LEASES, L3: after the time of the lease. */
const graceMs = 5_000;

export const cases: readonly TortureCase[] = [
  {
    name: "holder-killed",
    what: "the process that holds a lock is killed or stopped, again and again, and one at another datacenter gets the lock",
    seconds: 1,
    params: { handovers: 50, ttlMs: 2_000 },
    inject: passOn,
  },
];

type Holder = { readonly process: ChildProcess; readonly datacenter: number; lastValidMs: number };
type Held = { readonly holder: Holder; readonly token: number; readonly sinceMs: number };

async function passOn(run: Run): Promise<void> {
  const ttlMs = run.param("ttlMs");
  const holders = new Set<Holder>();
  let held: Held | null = null;
  const start = (datacenter: number) => {
    const args = [run.cluster.api(datacenter).url, `${run.prefix}lock`, String(ttlMs)];
    const holder: Holder = { process: fork(program, args), datacenter, lastValidMs: 0 };
    holders.add(holder);
    holder.process.on("message", ({ token, atMs, isNew }: HolderReport) => {
      holder.lastValidMs = atMs;
      if (held !== null && held.holder !== holder && atMs >= held.sinceMs && !isNew)
        run.violation(
          `two holders were valid at the same time, with the tokens ${token} and ${held.token}`,
        );
      if (!isNew) return;
      for (const other of holders)
        if (other !== holder && other.lastValidMs > atMs)
          run.violation(`another holder was still valid as token ${token} began`);
      if (held !== null && token <= held.token)
        run.violation(`token ${token} came after ${held.token}`);
      held = { holder, token, sinceMs: atMs };
    });
  };
  const untilHeldAfter = async (token: number, withinMs: number): Promise<Held> => {
    await eventually(
      `token ${token} has a successor`,
      withinMs,
      () => held !== null && held.token > token,
    );
    return held as unknown as Held;
  };
  try {
    for (const datacenter of [1, 2, 3]) start(datacenter);
    let present = await untilHeldAfter(-1, 30_000);
    for (let n = 0; n < run.param("handovers"); n++) {
      const { holder, token } = present;
      const isKilled = n % 2 === 0;
      await run.fault(isKilled ? "holder killed" : "holder paused", [], async () => {
        const endedMs = Date.now();
        holder.process.kill(isKilled ? "SIGKILL" : "SIGSTOP");
        present = await untilHeldAfter(token, 60_000);
        const tookMs = present.sinceMs - endedMs;
        run.count("handovers");
        run.most("longest handover, ms", tookMs);
        if (tookMs > ttlMs + graceMs)
          run.violation(`the lock was free only ${tookMs} ms after the end of its holder`);
        if (!isKilled) return void holder.process.kill("SIGCONT");
        holders.delete(holder);
        start(holder.datacenter);
      });
      await sleep(run.rng.between(0, ttlMs));
    }
  } finally {
    for (const { process: child } of holders) child.kill("SIGKILL");
  }
}

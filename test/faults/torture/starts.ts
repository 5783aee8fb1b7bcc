/**
 * Process starts. Their duration depends on the load of the machine, so only their CPU time is
 * bounded.
 */
import { cpuSecondsOf } from "../../../cli/bench/process-usage.ts";
import { eventually } from "../../support/wait.ts";
import type { Run } from "./case.ts";
import { type Server, serversOf, type TortureCluster } from "./cluster.ts";

/**
 * Runs `during`, and waits until the servers that it has started listen. Until then they only load
 * their code, so that time belongs to the fault and not to the recovery.
 */
export async function withServerStarts(
  cluster: TortureCluster,
  during: () => Promise<void>,
  onListening: (pid: number | null) => void,
): Promise<void> {
  const pidOf = ({ datacenter, index }: Server) => cluster.pid(datacenter, { server: index });
  const before = serversOf(cluster).map(pidOf);
  await during();
  const started = serversOf(cluster).filter((each) => !before.includes(pidOf(each)));
  await Promise.all(
    started.map(async (server) => {
      const listens = async () =>
        pidOf(server) === null || (await server.api.request("GET", "/healthz")).status === 200;
      await eventually(`${server.name} listens`, 40_000, listens);
      onListening(pidOf(server));
    }),
  );
}

/** After an outage this long, a process replaces its worker (server/temporal/worker.ts). */
export const replacedAfterSeconds = 5;

/** Called before a worker starts. The returned function waits until that worker polls Temporal. */
export function expectNewWorker(cluster: TortureCluster, datacenter: number): () => Promise<void> {
  const starts = () => cluster.log(`dc-${datacenter}-worker`).split("the worker runs").length;
  const before = starts();
  return async () => {
    await eventually("the new worker polls Temporal", 30_000, () => starts() > before);
  };
}

/**
 * Checks a process that has just finished starting against the case's `startCpuMsMax`, if the
 * system reports its CPU time.
 */
export function checkStartCpu(run: Run, role: "server" | "worker", pid: number | null): void {
  const seconds = pid === null ? null : cpuSecondsOf([pid], []);
  if (seconds === null) return;
  const cpuMs = Math.round(1_000 * seconds);
  const allowedMs = run.param("startCpuMsMax");
  run.most(`CPU time of a ${role}'s start, ms`, cpuMs);
  if (cpuMs > allowedMs)
    run.violation(
      `a ${role} took ${cpuMs} ms of CPU time to start, where ${allowedMs} are allowed`,
    );
}

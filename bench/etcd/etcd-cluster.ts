/** An etcd cluster on this machine. It syncs its log at each write, as it does by default. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { host } from "../../cli/dev/layout.ts";
import { lastCause } from "../../cli/dev/logs.ts";
import { portIsTaken } from "../../cli/dev/processes.ts";
import { type Died, type ProcessSpec, supervise } from "../../cli/dev/supervised.ts";
import { createWatchdog } from "../../cli/dev/watchdog.ts";
import { CommandError } from "../../cli/exit.ts";
import type { Scope } from "../paired/run.ts";
import type { Cluster, ClusterPlan } from "./cluster.ts";
import { startLineProcess } from "./line-process.ts";
import { electionTimeoutMs } from "./network.ts";
import type { Etcd } from "./programs.ts";
import { batchKeys } from "./workloads.ts";

type Member = { readonly name: string; readonly clientUrl: string; readonly peerUrl: string };
/** See go/admin.go. */
type AdminRequest = {
  readonly endpoints: readonly string[];
  readonly leader?: number;
  readonly peerUrls?: readonly string[];
};

export async function startEtcd(
  scope: Scope,
  etcd: Etcd,
  goTool: string,
  plan: ClusterPlan,
): Promise<Cluster> {
  for (let port = plan.port; port < plan.port + 2 * plan.members; port++)
    if (await portIsTaken(port))
      throw new CommandError(`port ${port} (etcd) is in use: choose other ports with --port N`);
  const urlAt = (offset: number) => `http://${host}:${plan.port + offset}`;
  const members = Array.from({ length: plan.members }, (_, i) => ({
    name: `etcd-${i + 1}`,
    clientUrl: urlAt(2 * i),
    peerUrl: urlAt(2 * i + 1),
  }));
  const endpoints = members.map(({ clientUrl }) => clientUrl);
  const admin = startLineProcess<AdminRequest, number>(scope, "etcd's administration", [
    goTool,
    "admin",
  ]);

  const watchdog = createWatchdog();
  const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-etcd-"));
  watchdog.add(folder);
  const onDied = ({ name, how, tail }: Died) =>
    plan.onIncident(`${name} died (${how}): ${lastCause(tail)}`);
  const processes = members.map((member) =>
    supervise(specOf(etcd, folder, member, members), { watchdog, restart: true, onDied }),
  );
  const killAll = () => Promise.all(processes.map((each) => each.kill()));
  scope.defer(async () => {
    await killAll();
    rmSync(folder, { recursive: true, force: true });
    watchdog.end();
  });
  await admin.call({ endpoints });
  const serverPids = () => processes.map((each) => each.pid()).filter((pid) => pid !== null);
  return {
    store: "etcd",
    version: `etcd ${etcd.version}`,
    endpoints,
    peers: members.map(({ peerUrl }) => ({
      target: new URL(peerUrl).host,
      header: `x-peerurls: ${peerUrl}`,
    })),
    resumeMs: 0,
    pids: () => ({ store: serverPids(), temporal: [] }),
    serverPids,
    diskPid: (member) => processes[member]?.pid() ?? null,
    activity: async () => null,
    signal(signal) {
      for (const each of processes) each.signal(signal);
    },
    kill: async (member) => processes[member]?.kill(),
    restart: async (member) => processes[member]?.start(),
    async untilReady(leader) {
      // A leadership transfer to a member that has not caught up would wait for its timeout.
      await admin.call({ endpoints });
      await admin.call({ endpoints, leader });
    },
    leader: () => admin.call({ endpoints }),
    async setPeerUrls(peerUrls) {
      await admin.call({ endpoints, peerUrls });
      // etcd keeps its open streams to the old URLs until it restarts. It has no JIT compiler that
      // would be cold then.
      await Promise.all(processes.map((each) => each.stop()));
      scope.signal.throwIfAborted();
      for (const each of processes) each.start();
      await admin.call({ endpoints });
    },
  };
}

function specOf(
  etcd: Etcd,
  folder: string,
  { name, clientUrl, peerUrl }: Member,
  all: readonly Member[],
): ProcessSpec {
  const settings = {
    name,
    "data-dir": join(folder, name),
    "listen-client-urls": clientUrl,
    "advertise-client-urls": clientUrl,
    "listen-peer-urls": peerUrl,
    "initial-advertise-peer-urls": peerUrl,
    "initial-cluster": all.map((each) => `${each.name}=${each.peerUrl}`).join(","),
    "election-timeout": electionTimeoutMs[all.length > 3 ? "five" : "three"],
    "max-txn-ops": batchKeys,
    "quota-backend-bytes": 8 * 2 ** 30,
    "log-level": "error",
  };
  const args = Object.entries(settings).map(([flag, value]) => `--${flag}=${value}`);
  // An empty environment, because ETCD_ variables are settings too.
  return {
    name,
    command: etcd.path,
    args,
    env: {},
    logFile: join(folder, `${name}.log`),
    graceMs: 10_000,
  };
}

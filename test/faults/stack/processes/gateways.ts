/** Processes of `epoxy consul-gateway` beside a campaign's cluster. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { host, layOutDatacenter } from "../../../../cli/dev/layout.ts";
import { portIsTaken } from "../../../../cli/dev/processes.ts";
import { launcher } from "../../../../cli/package-root.ts";
import { createAgent } from "../../../../epoxy-client/src/transport/undici-agent.ts";
import { killAtExit } from "../../../support/leftovers.ts";
import { eventually } from "../../../support/wait.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import type { EdgeOptions, Gateways, Stack } from "../stack.ts";
import { COMMAND_MS, commandEnv } from "./epoxy.ts";

/** @param endpoints those of each gateway */
export async function startGateways(
  cluster: TortureCluster,
  endpoints: readonly string[][],
  { violation }: Pick<Stack, "violation">,
  options: readonly EdgeOptions[] = [],
): Promise<Gateways> {
  const ports = endpoints.map((_, gateway) => consulPortOf(cluster, gateway + 1));
  const start = async (gateway: number) => {
    const name = `gateway-${gateway}`;
    const log = openSync(join(cluster.folder, "logs", `${name}.log`), "a");
    const args = [
      "consul-gateway",
      "--api",
      endpoints[gateway].join(),
      "--listen",
      `${host}:${ports[gateway]}`,
      ...(options[gateway]?.readFromLearners ? ["--read-from-learners"] : []),
    ];
    const child = spawn(process.execPath, [launcher, ...args], {
      env: commandEnv(),
      stdio: ["ignore", log, log],
    });
    closeSync(log);
    killAtExit(child);
    let isKilled = false;
    const exited = once(child, "exit").then(([code, signal]) => {
      if (!isKilled)
        violation(`${name} crashed (${signal ?? code}): ${cluster.log(name).slice(-1_500)}`);
    });
    await eventually(
      `${name} listens`,
      COMMAND_MS,
      async () => child.exitCode !== null || portIsTaken(ports[gateway]),
    );
    const kill = () => {
      isKilled = true;
      child.kill("SIGKILL");
      return exited;
    };
    return { child, kill };
  };
  const processes = await Promise.all(ports.map((_, gateway) => start(gateway)));
  const agent = createAgent();
  let isStopped = false;
  return {
    urls: ports.map((port) => `http://${host}:${port}`),
    agent,
    async pause(gateway, ms) {
      processes[gateway].child.kill("SIGSTOP");
      await sleep(ms);
      processes[gateway].child.kill("SIGCONT");
    },
    async crash(gateway, ms) {
      await processes[gateway].kill();
      await sleep(ms);
      processes[gateway] = await start(gateway);
      // A run that fails stops its gateways during a fault.
      if (isStopped) await processes[gateway].kill();
    },
    async stop() {
      isStopped = true;
      await Promise.all(processes.map(({ kill }) => kill()));
      await agent.close();
    },
  };
}

/**
 * The port that the layout reserves. An ephemeral port could be taken by an outgoing connection
 * while the gateway is down.
 */
function consulPortOf(cluster: TortureCluster, datacenter: number): number {
  const { servers, storePort } = cluster.place(datacenter);
  const offsets = layOutDatacenter(
    datacenter,
    true,
    { datacenters: 3, learners: 0, servers: servers.length, port: 0, consul: true },
    "",
    true,
  );
  return storePort - offsets.storePort + (offsets.consulPort as number);
}

/**
 * Datacenters that wait for `epoxy init`: real replicas over memory stores, behind real ports. The
 * test takes the coordinator's steps.
 */
import type { Socket } from "node:net";
import type { TestContext } from "node:test";
import { buildConnector } from "undici";
import type { ReplicaId } from "../../protocol/types.ts";
import type { ConnectPeer } from "../../server/peers/connect.ts";
import { createMemoryDisk } from "../../store/memory.ts";
import { runCli } from "../cli/api-stub.ts";
import type { DepsChange } from "../server/fake-replica.ts";
import { adminToken, serveDatacenter } from "./served-cluster.ts";
import { createMemoryCluster, until } from "./steady-cluster.ts";
import { useSteadyTimeouts } from "./steady-server.ts";

export const peerUrlOf = (datacenter: number) => `http://site-${datacenter}.test`;
export const listOf = (...datacenters: number[]) =>
  datacenters.map((each) => `dc-${each}=${peerUrlOf(each)}`);

/** For tests that need not spend real time on the wait of `epoxy init` for heartbeats. */
export const withoutWait = { initListenMs: 0 };

export async function waitingDatacenters(t: TestContext, count = 3, limits = {}) {
  useSteadyTimeouts(t);
  const cluster = await createMemoryCluster({ datacenters: count, learns: false, limits });
  t.after(() => cluster.stop());
  const peerPorts = new Map<string, string>();
  const apiUrls = new Map<number, string>();
  const connect = buildConnector({});
  const sockets = new Set<Socket>();
  const connectPeer: ConnectPeer = (options, callback) => {
    const port = peerPorts.get(options.hostname);
    if (port === undefined) return callback(new Error("connection refused"), null);
    connect({ ...options, hostname: "127.0.0.1", port }, (...result) => {
      const [, socket] = result;
      if (socket) sockets.add(socket.once("close", () => sockets.delete(socket)));
      callback(...result);
    });
  };
  async function closePeerPort(number: number): Promise<void> {
    const port = Number(peerPorts.get(`site-${number}.test`));
    peerPorts.delete(`site-${number}.test`);
    const open = [...sockets].filter(({ remotePort }) => remotePort === port);
    await Promise.all(
      open.map((socket) => new Promise((resolve) => socket.once("close", resolve).destroy())),
    );
  }

  /** Starts a server, or a new one with other settings. */
  async function serve(number: number, change: DepsChange = {}): Promise<void> {
    await closePeerPort(number);
    const replica = cluster.replica(number);
    const { apiUrl, peerUrl } = await serveDatacenter(t, cluster, number, {
      connectPeer,
      datacenter: { name: `dc-${number}`, cluster: "test", apiUrl: `http://api-${number}.test` },
      formCluster: (self, others, purgeTombstones) =>
        replica.bootstrap({ clusterName: "test", ...self, others, purgeTombstones }),
      ...change,
    });
    apiUrls.set(number, apiUrl);
    peerPorts.set(`site-${number}.test`, new URL(peerUrl).port);
  }
  async function startWorker(number: number): Promise<void> {
    const { store } = await cluster.start(number, {
      name: `worker ${number}`,
      loops: "sync",
      hasPeerPort: false,
    });
    await until("the worker has written a heartbeat", async () =>
      ((await store.read("processes", [""]))[0]?.processes ?? []).some(({ name }) =>
        name.startsWith("worker"),
      ),
    );
  }
  /**
   * Restarts the datacenter on an empty store.
   * @param prepare runs before any process has started on it
   */
  async function loseDisk(
    number: number,
    { hasWorker = true, prepare = async () => {} } = {},
  ): Promise<void> {
    for (const process of [...cluster.datacenter(number).processes]) await process.kill();
    cluster.datacenter(number).disk = createMemoryDisk();
    await prepare();
    await cluster.start(number);
    if (hasWorker) await startWorker(number);
    await serve(number);
  }
  /** Gives these datacenters their snapshots, and makes them and the first replica the voters. */
  async function join(first: number, others: readonly number[]): Promise<void> {
    const founder = cluster.replica(first);
    await until("the first replica votes", () =>
      founder.changeMembers(() => null, 60_000).then(Boolean, () => false),
    );
    const ids: ReplicaId[] = [];
    for (const number of others) {
      const url = peerUrlOf(number);
      const { incarnation } = await founder.healthCheck(url);
      const { members } = await founder.changeMembers(
        (now) => ({
          ...now,
          members: now.members.map((member) =>
            member.peerUrl === url ? { ...member, incarnation } : member,
          ),
        }),
        60_000,
      );
      const id = members.find(({ peerUrl }) => peerUrl === url)?.id as ReplicaId;
      await founder.requestLearning({ id, url, learnId: `learn-${id}`, sources: [1 as ReplicaId] });
      let cursor = "";
      await until(`datacenter ${number} has learned`, async () => {
        // As the replica workflow does, it retries until all processes know their identities.
        const page = await cluster
          .replica(number)
          .learnPage({ source: 1 as ReplicaId, cursor })
          .catch(() => null);
        cursor = page?.cursor ?? cursor;
        return page?.done === true;
      });
      ids.push(id);
    }
    await founder.changeVoters([...founder.report().voters, ...ids].sort(), { timeoutMs: 60_000 });
  }

  for (let number = 1; number <= count; number++)
    await Promise.all([startWorker(number), serve(number)]);
  const apiUrlOf = (number: number) => apiUrls.get(number) as string;
  return {
    cluster,
    serve,
    loseDisk,
    join,
    closePeerPort,
    run: (at: number, ...args: string[]) =>
      runCli([...args, "--api", apiUrlOf(at), "--timeout", "60"], {
        env: { EPOXY_TOKEN: adminToken },
      }),
    /** The clusters that the stores belong to, with null for none. */
    clusterIds: () =>
      Promise.all(
        Array.from(
          { length: count },
          async (_, i) => (await cluster.replica(i + 1).reportNow()).clusterId,
        ),
      ),
    serving: (...numbers: number[]) =>
      until("they serve", () =>
        numbers.every((number) => cluster.replica(number).report().problems.length === 0),
      ),
    status: async (at: number, method: string, path: string) => {
      const init = {
        method,
        headers: { authorization: `Bearer ${adminToken}` },
        ...(method === "PUT" ? { body: "x" } : {}),
      };
      const response = await fetch(`${apiUrlOf(at)}${path}`, init);
      await response.body?.cancel();
      return response.status;
    },
  };
}

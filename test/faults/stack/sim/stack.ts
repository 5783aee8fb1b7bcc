/** The simulator as a `Stack`: the real client, routes and replicas in virtual time. */

import { assembleWithTransport } from "../../../../epoxy-client/src/assemble.ts";
import { restoreKeys } from "../../../../proposals/backup/restore.ts";
import { fixedLimits } from "../../../../protocol/limits.ts";
import { readKeysToRestore } from "../../../../server/backup/restore.ts";
import { type Cluster, type ClusterOptions, createCluster } from "../../../../sim/cluster.ts";
import { running, type SimDatacenter, suspend } from "../../../../sim/datacenter.ts";
import { CALM, drawFaultProfile } from "../../../../sim/fault-profile.ts";
import { hold, startFaults } from "../../../../sim/faults.ts";
import { createObserver } from "../../../../sim/invariants/observer.ts";
import { settle } from "../../../../sim/run.ts";
import { pause, violate, type World } from "../../../../sim/world.ts";
import { createMemoryDisk, openMemoryStore } from "../../../../store/memory.ts";
import { clientFactory } from "../clients.ts";
import type { Learner, Stack } from "../stack.ts";
import { attempt } from "../workload/work.ts";
import { createAccess } from "./access.ts";
import { createAgent } from "./agent.ts";
import { startGateways } from "./gateways.ts";
import { createRuntime } from "./runtime.ts";
import { createServers, type Servers } from "./servers.ts";
import { createStorage, PAGES } from "./storage.ts";

export type Shape = Pick<ClusterOptions, "servers" | "encodes" | "cacheEntriesMax"> &
  Pick<Stack, "bulk" | "count" | "purgesTombstones"> & {
    /**
     * Membership changes and lost datacenters. With more than two, the clients' endpoints could all
     * be gone.
     */
    readonly reconfigurations: number;
    readonly losses: number;
    /** Whether messages and store operations fail too, as in the simulator's own runs. */
    readonly isLossy: boolean;
    /**
     * Whether the invariants of spec/INVARIANTS.md are checked at each write. Their ledger grows
     * with the run.
     */
    readonly isObserved: boolean;
    /** Whether the servers require named tokens, and write an audit log. */
    readonly isAudited?: boolean;
  };
export type SimStack = Stack & {
  readonly servers: Servers;
  cluster(): Cluster;
  form(): Promise<void>;
};

/**
 * The workload leaves some 1,600 records, and a simulated snapshot transfer takes a round trip for
 * every four (sim/tuning.ts). That is 140 s on the slowest links. An injected loss of a record
 * repeats the transfer, and the changes made meanwhile take time too.
 */
const JOIN_MS = 450_000;

const unobserved = { datacenterOpened() {}, onRequest() {}, onReply() {} };

export function createSimStack(world: World, shape: Shape): SimStack {
  const rng = world.rng.fork("stack");
  const gatewayRng = world.rng.fork("gateways");
  const runtime = createRuntime(world, rng.fork("clients"));
  const observer = createObserver(world);
  const options = { ...shape, replicas: 3, worker: false, speedup: 1, bandwidths: [null] };
  let cluster = createCluster(world, {
    ...options,
    watch: shape.isObserved ? observer : unobserved,
  });
  const access = shape.isAudited ? createAccess() : undefined;
  const token = access?.tokenOf("client");
  const servers = createServers(world, () => cluster, access);
  const datacenterAt = (datacenter: number) => cluster.datacenters[datacenter - 1] as SimDatacenter;
  const endpoints = Array.from(
    { length: shape.reconfigurations + shape.losses > 0 ? 5 : 3 },
    (_, i) => `http://dc-${i + 1}.api`,
  );
  const endpointsFrom = (first: number) => [
    `http://dc-${first}.api`,
    ...endpoints.slice(first),
    ...endpoints.slice(0, first - 1),
  ];
  const connect = clientFactory(rng.fork("hedging"), shape.count, token);
  const form = async () => {
    if (!(await cluster.form(JOIN_MS))) throw new Error("the cluster did not form");
    for (const driver of cluster.drivers) driver.stopped = true;
  };
  return {
    runtime,
    servers,
    form,
    bulk: shape.bulk,
    purgesTombstones: shape.purgesTombstones,
    cluster: () => cluster,
    ...faultsOf(world, { servers, datacenterAt, cluster: () => cluster }),
    storage: createStorage(world, () => cluster),
    isPurgeHeldUp: () =>
      [...observer.ledger.mirrors.values()].some(
        ({ datacenter: { number, lost }, replica }) =>
          (cluster.desired.wanted.get(number)?.voter === true ||
            observer.ledger.chain.at(-1)?.voters.includes(replica?.self)) &&
          (lost || replica?.epoch === 0),
      ),
    learner: createLearner(world, () => cluster),
    connect: (first, options) =>
      connect(endpointsFrom(first), { runtime, agent: createAgent(runtime, servers) }, options),
    connectToServer(datacenter) {
      const [server] = rng.shuffle(running(datacenterAt(datacenter)));
      const agent = createAgent(runtime, {
        setup: servers.setup,
        connect: (host) => servers.connect(host, undefined, 1, server),
      });
      const { client } = assembleWithTransport(
        { endpoints: [endpoints[datacenter - 1]], token },
        { runtime, agent },
      );
      return { client, isSameProcess: () => server?.alive === true };
    },
    audit: access?.audit ?? null,
    startGateways: (datacenters, options) =>
      startGateways(world, gatewayRng, servers, datacenters.map(endpointsFrom), access, options),
    async importKeys(client, entries) {
      const size = Math.max(
        1,
        Math.floor(world.limits.requestBytesMax / 2 / shape.bulk.valueBytes),
      );
      const batches = Array.from({ length: Math.ceil(entries.length / size) }, (_, i) =>
        entries.slice(i * size, (i + 1) * size),
      );
      const tried = await Promise.all(
        batches.map((batch) =>
          attempt(client.propose(batch.map((entry) => ({ kind: "set", ...entry })))),
        ),
      );
      return tried.every(({ status }) => status === "ok");
    },
    startChanges(withinMs) {
      const { reconfigurations, losses, isLossy } = shape;
      if (isLossy) cluster.faultProfile = { ...drawFaultProfile(rng.fork("weather")), crash: 0 };
      if (reconfigurations + losses > 0) cluster.drive(datacenterAt(1));
      const faults = {
        everyMs: isLossy ? 3_000 : 0,
        reconfigurations,
        losses,
        membersEveryMs: withinMs / 3,
        hours: 0,
      };
      const injector = startFaults({ world, cluster, ledger: observer.ledger, faults });
      return async () => {
        cluster.faultProfile = CALM;
        injector.stop();
        if (reconfigurations + losses === 0) return;
        // A change or a loss can leave two voters. One wrong clock then makes both refuse
        // idempotency keys (spec/KEYS.md, "The time").
        for (const each of cluster.datacenters)
          if (Math.abs(each.wallSkewMs) > fixedLimits.clocksAgreeMs) each.wallSkewMs = 0;
        await settle(world, cluster, observer, () => true, JOIN_MS);
      };
    },
    async restore(backup) {
      for (const driver of cluster.drivers) driver.stopped = true;
      for (const old of cluster.datacenters) {
        old.lost = true;
        for (const process of running(old, "any")) process.kill("the cluster is restored");
      }
      const firstDisk = createMemoryDisk();
      const { limits, formats } = world;
      const store = openMemoryStore({
        limits,
        formats,
        disk: firstDisk,
        processId: "restore",
        later: (ms, run) => void world.schedule.after(ms, run),
      });
      const source = {
        name: "the backup",
        read: async function* () {
          yield backup;
        },
      };
      await restoreKeys(readKeysToRestore(source), {
        store,
        place: "the new storage",
        incarnation: rng.id(),
        onProgress() {},
      });
      world.rng = rng.fork(rng.id());
      cluster = createCluster(world, { ...options, encodes: true, watch: unobserved, firstDisk });
      await form();
    },
    violation: (what) => violate(world, "stack", what),
    count: shape.count,
  };
}

/** A fourth datacenter and perhaps a fifth, beside the three original voters. */
function createLearner(world: World, cluster: () => Cluster): Learner {
  const datacenter = 4;
  const setRole = async (number: number, role: Parameters<Learner["setRole"]>[0]) => {
    const { desired, datacenters, boot, drive, drivers } = cluster();
    if (role === "removed") desired.wanted.delete(number);
    else desired.wanted.set(number, { voter: role === "voter" });
    for (const old of drivers) old.stopped = true;
    const driver = drive(datacenters[0]);
    do {
      // An earlier fault may have killed a process that was starting.
      for (const each of datacenters) boot(each);
      await pause(world, 200);
    } while (!driver.settled);
    driver.stopped = true;
  };
  return {
    datacenter,
    setRole: (role) => setRole(datacenter, role),
    create() {
      Object.assign(world.limits, PAGES);
      // One wrong clock makes a voter refuse idempotency keys while another one is down.
      for (const each of cluster().datacenters)
        if (Math.abs(each.wallSkewMs) > fixedLimits.clocksAgreeMs) each.wallSkewMs = 0;
      cluster().addDatacenter();
      return setRole(datacenter, "learner");
    },
    async createSecond() {
      const { addDatacenter, desired, network } = cluster();
      const isEdge = ({ number }: SimDatacenter) => desired.wanted.get(number)?.voter !== true;
      network.setFirewall((from, to) => isEdge(from) && isEdge(to));
      const { number } = addDatacenter();
      await setRole(number, "learner");
      return number;
    },
  };
}

type Faults = Pick<
  Stack,
  "pause" | "partition" | "cutLinks" | "slowStore" | "crash" | "slowConnects"
>;
type Parts = {
  readonly servers: Servers;
  readonly datacenterAt: (datacenter: number) => SimDatacenter;
  readonly cluster: () => Cluster;
};

function faultsOf(world: World, { servers, datacenterAt, cluster }: Parts): Faults {
  const rng = world.rng.fork("stack faults");
  const partition = async (datacenter: number, ms: number) => {
    hold({ world, cluster: cluster() }, datacenterAt(datacenter), ms);
    await pause(world, ms);
  };
  return {
    partition,
    async cutLinks(links, ms) {
      for (const [from, to] of links)
        cluster().network.partition(datacenterAt(from), datacenterAt(to));
      await pause(world, ms);
      for (const [from, to] of links) cluster().network.heal(datacenterAt(from), datacenterAt(to));
    },
    async slowStore(datacenter, ms, operationMs) {
      datacenterAt(datacenter).slowStore = {
        ms: operationMs,
        untilMs: world.schedule.nowMs() + ms,
      };
      await pause(world, ms);
    },
    async pause(datacenter, ms) {
      const processes = running(datacenterAt(datacenter));
      const isSuspended = processes.length < 2 && rng.chance(0.3);
      if (isSuspended) suspend(datacenterAt(datacenter), world.schedule.nowMs(), ms);
      else if (processes.length > 0)
        rng.pick(processes).pausedUntilMs = world.schedule.nowMs() + ms;
      await (isSuspended ? partition(datacenter, ms) : pause(world, ms));
    },
    async crash(datacenter, ms) {
      for (const process of running(datacenterAt(datacenter))) process.kill("fault");
      await pause(world, ms);
      cluster().boot(datacenterAt(datacenter));
    },
    async slowConnects(datacenter, ms, connectMs) {
      servers.slowConnects(datacenter, connectMs);
      await pause(world, ms);
      servers.slowConnects(datacenter, null);
    },
  };
}

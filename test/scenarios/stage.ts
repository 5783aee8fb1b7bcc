/**
 * Where a script is played: replicas that do nothing unasked, a network that holds everything, and
 * every invariant of the simulator.
 */

import { MEMBERS_KEY } from "../../proposals/core/context.ts";
import { sha256 } from "../../proposals/core/hash.ts";
import { firstClosedHour } from "../../proposals/idempotency/closed-hours.ts";
import { syncStep } from "../../proposals/loops.ts";
import { linkText } from "../../protocol/chain.ts";
import { ownerOf } from "../../protocol/ids.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { encodeMembers } from "../../protocol/members.ts";
import { NOTHING_SETTLED } from "../../protocol/settled.ts";
import type {
  ChainLink,
  Command,
  Epoch,
  InstanceRecord,
  Member,
  Members,
  ReplicaId,
  Write,
} from "../../protocol/types.ts";
import { createDatacenter, type SimDatacenter } from "../../sim/datacenter.ts";
import { createObserver, type Observer } from "../../sim/invariants/observer.ts";
import { createWorld, type World } from "../../sim/world.ts";
import { openMemoryStore } from "../../store/memory.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";
import { createNames, type Names } from "./names.ts";
import { createNetwork, type MessageEvent, type Network } from "./network.ts";
import { type Node, openNode, WALL_START_MS } from "./node.ts";
import { ScriptError } from "./script-error.ts";

/**
 * An hour is looked up by its last bucket, which stands for all of them here: they would take most
 * of the time.
 */
const CLOSED_HOUR = firstClosedHour(WALL_START_MS, limits).at(-1) as Write;

/** A client that waits for a response. */
export type ClientRequest = {
  readonly at: Node;
  state: "waits" | "responded" | "failed";
  text: string;
};

export type Stage = {
  readonly world: World;
  readonly observer: Observer;
  readonly names: Names;
  readonly network: Network;
  readonly datacenters: Map<number, SimDatacenter>;
  readonly clients: Map<string, ClientRequest>;
  /** Commands of each proposal: the instances that carry them are known by it. */
  readonly proposed: Map<readonly Command[], string>;
  /** @throws ScriptError when it is down or was never there */
  node(datacenter: number): Node;
  live(): Node[];
  addDatacenter(number: number): Promise<Node>;
  restart(datacenter: number): Promise<Node>;
  /**
   * Makes the datacenter's other server the one that `node` returns, and starts it if there is
   * none.
   */
  switchServer(datacenter: number): Promise<void>;
  /** Everything that can happen without a message or a timer. */
  rest(): Promise<void>;
  advance(ms: number): Promise<void>;
  /** Messages about nothing but who is there, to all and back, in no time. */
  sync(datacenters: readonly number[]): Promise<void>;
};

export function createStage(watch: (event: MessageEvent) => void = () => {}): Stage {
  const world = createWorld("scenario", { keepsLines: true });
  const { schedule } = world;
  const observer = createObserver(world);
  const names = createNames();
  const datacenters = new Map<number, SimDatacenter>();
  const nodes = new Map<number, Node>();
  const otherServers = new Map<number, Node>();
  const proposed = new Map<readonly Command[], string>();

  const advance = async (ms: number) => {
    let isThere = false;
    schedule.after(ms, () => {
      isThere = true;
    });
    await schedule.run(() => isThere);
    await new Promise((resolve) => setImmediate(resolve));
  };
  const rest = () => advance(0);
  const alive = (number: number) => {
    const node = nodes.get(number);
    return node?.alive === true ? node : null;
  };
  const network = createNetwork({
    watch,
    world,
    observer,
    names,
    node: alive,
    siteAt: (url) => Number(/\d+/.exec(url)?.[0] ?? 0),
    rest,
  });
  const open = async (datacenter: SimDatacenter): Promise<Node> => {
    const node = await openNode(world, datacenter, network.peers, world.limits);
    nodes.set(datacenter.number, node);
    return node;
  };
  const stage: Stage = {
    world,
    observer,
    names,
    network,
    datacenters,
    clients: new Map(),
    proposed,
    node(number) {
      const node = alive(number);
      if (node === null) throw new ScriptError(`replica ${number} is not there`);
      return node;
    },
    live: () => [...nodes.values()].filter((node) => node.alive),
    async addDatacenter(number) {
      if (datacenters.has(number)) throw new ScriptError(`there is a replica ${number} already`);
      const datacenter = createDatacenter({ number, region: 0, codec: createUnencodedCodec() });
      datacenters.set(number, datacenter);
      observer.datacenterOpened(datacenter);
      followNames(stage, datacenter);
      return open(datacenter);
    },
    async restart(number) {
      const datacenter = datacenters.get(number);
      if (datacenter === undefined || alive(number) !== null)
        throw new ScriptError(`replica ${number} is not down`);
      return open(datacenter);
    },
    async switchServer(number) {
      const present = stage.node(number);
      nodes.set(number, otherServers.get(number) ?? (await open(present.datacenter)));
      otherServers.set(number, present);
    },
    rest,
    advance,
    sync: (numbers) => sync(stage, numbers),
  };
  return stage;
}

async function sync(stage: Stage, numbers: readonly number[]): Promise<void> {
  const { network, rest, advance } = stage;
  const walks = Promise.all(numbers.map((number) => syncStep(stage.node(number).parts)));
  let isDone = false;
  void walks.then(() => {
    isDone = true;
  });
  for (let rounds = 0; rounds < 20 && !isDone; rounds++) {
    await rest();
    for (const kind of ["sync", "fetchConfig", "updateConfig"]) {
      for (const message of network.matching({ from: "*", to: "*", kind, id: null }, "sent")) {
        if ((await network.arrive(message)) !== null) await network.comeBack(message);
      }
    }
  }
  // A peer that does not respond is waited for as long as a round lasts.
  if (!isDone) await advance(600);
}

/**
 * A name is bound when its instance is first written; what is proposed again after a Nop is called
 * x', x'' and so on.
 */
function followNames({ proposed, names }: Stage, datacenter: SimDatacenter): void {
  const check = datacenter.disk.watch;
  datacenter.disk.watch = (applied) => {
    for (const { name, bytes } of applied.puts) {
      if (!name.startsWith("i:")) continue;
      const { id, initPayload } = datacenter.codec.decode({ kind: "instance", name }, bytes)
        .record as InstanceRecord;
      if (ownerOf(id) !== datacenter.number || names.isBound(id)) continue;
      for (const { commands } of initPayload?.entries ?? []) {
        const called = proposed.get(commands);
        if (called === undefined) continue;
        names.bind(called, id);
        proposed.set(commands, `${called}'`);
      }
    }
    check?.(applied);
  };
}

/** A cluster as it is right after its first epoch began, with these voters. */
export async function formCluster(stage: Stage, voters: number): Promise<void> {
  const ids = Array.from({ length: voters }, (_, i) => (i + 1) as ReplicaId);
  const memberOf = (id: ReplicaId): Member => ({
    id,
    name: `dc-${id}`,
    peerUrl: `http://dc-${id}.peer`,
    apiUrl: `http://dc-${id}.api`,
    voter: true,
    incarnation: `disk-${id}`,
    leaving: false,
  });
  const members: Members = {
    coordinator: 1 as ReplicaId,
    nextId: (voters + 1) as ReplicaId,
    members: ids.map(memberOf),
    removed: [],
  };
  const unhashed = {
    epoch: 1 as Epoch,
    voters: ids,
    settled: NOTHING_SETTLED,
    members,
    previousHash: "",
    format: stage.world.formats.newest,
  };
  const link: ChainLink = { ...unhashed, hash: sha256(linkText(unhashed)) };
  for (const self of ids) {
    const datacenter = createDatacenter({ number: self, region: 0, codec: createUnencodedCodec() });
    stage.datacenters.set(self, datacenter);
    stage.observer.datacenterOpened(datacenter);
    followNames(stage, datacenter);
    const store = openMemoryStore({
      disk: datacenter.disk,
      codec: datacenter.codec,
      processId: "genesis",
    });
    await store.transact((tx) => {
      const identity = {
        clusterId: "c",
        clusterName: "scenario",
        self,
        incarnation: `disk-${self}`,
      };
      tx.put({
        kind: "replica",
        id: "",
        record: { ...identity, epoch: 1 as Epoch, frozen: false, reported: null },
      });
      tx.put({ kind: "chain", id: "", record: { links: [link] } });
      tx.put({ kind: "progress", id: "", record: { executed: [], globalFloor: [] } });
      tx.put({
        kind: "value",
        id: MEMBERS_KEY,
        record: { value: encodeMembers(members), version: 1 },
      });
      tx.put(CLOSED_HOUR);
    });
    await stage.restart(self);
  }
  // Twice: by the second round each has learned what the others saw of it, so voting is enabled.
  await stage.sync(ids);
  await stage.sync(ids);
}

/** One form of a line; the groups of the pattern are its arguments. */
export type Form = {
  readonly pattern: RegExp;
  readonly play: (stage: Stage, args: readonly string[]) => Promise<void> | void;
};

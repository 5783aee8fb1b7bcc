/**
 * The shipped protocol: the replicas of proposals/ on memory stores, with the simulator's
 * invariants checked at each write.
 */
import { type PeerResponse, type Peers, PeerUnreachable } from "../../proposals/ports.ts";
import { instanceName } from "../../protocol/ids.ts";
import type { PeerRequest, RequestEnvelope } from "../../protocol/messages.ts";
import type {
  Bytes,
  Change,
  InstanceId,
  InstanceRecord,
  Key,
  ReplicaId,
} from "../../protocol/types.ts";
import { encodeReply, encodeRequest, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";
import {
  createDatacenter,
  openProcess,
  type Process,
  running,
  type SimDatacenter,
} from "../datacenter.ts";
import { type Desired, startDriver } from "../driver.ts";
import { CALM } from "../fault-profile.ts";
import { createObserver } from "../invariants/observer.ts";
import { createTemporal } from "../temporal.ts";
import { pause, type World, within } from "../world.ts";
import { oneWay } from "./delay.ts";
import { createGate } from "./gate.ts";
import { dueMs } from "./queuing.ts";
import type { Cluster, Operation, Setting } from "./setting.ts";

/** The longest timeout that the API allows. */
const TIMEOUT_MS = 60_000;
const FORM_MS = 120_000;

/** When one replica committed and executed each instance, as seen in its storage. */
type Seen = {
  readonly committedMs: Map<InstanceId, number>;
  readonly executed: Set<InstanceId>;
  readonly waits: Map<InstanceId, readonly InstanceId[]>;
  readonly depths: Map<InstanceId, number>;
  readonly order: Map<string, InstanceId[]>;
};

export function createShippedCluster(world: World, setting: Setting): Cluster {
  const observer = createObserver(world);
  const traffic = { messages: 0, bytes: 0 };
  const problems: string[] = [];
  const datacenters = setting.placement.map((_, i) =>
    createDatacenter({ number: i + 1, region: 0, codec: createUnencodedCodec() }),
  );
  const seen = datacenters.map((datacenter): Seen => {
    const found: Seen = {
      committedMs: new Map(),
      executed: new Set(),
      waits: new Map(),
      depths: new Map(),
      order: new Map(),
    };
    observer.datacenterOpened(datacenter);
    const check = datacenter.disk.watch;
    datacenter.disk.watch = (applied) => {
      check?.(applied);
      readAlong(world, datacenter, found, applied);
    };
    return found;
  });
  const peers = createPeers({ world, setting, datacenters, observer, traffic });
  const temporal = createTemporal(world);
  const desired: Desired = { wanted: new Map() };
  const isBounded = setting.protocol === "epaxos-star-bounded";
  const gates = datacenters.map(() => createGate());

  async function form(): Promise<void> {
    for (const datacenter of datacenters) {
      const { replica } = openProcess(
        {
          world,
          faultProfile: () => CALM,
          peers,
          workflows: temporal.workflows,
          busyShare: () => 0,
        },
        datacenter,
        "server",
      );
      await replica.start();
      desired.wanted.set(datacenter.number, { voter: true });
    }
    const [first] = datacenters as [SimDatacenter];
    const input = { clusterName: "lab", name: "dc-1", peerUrl: first.url, apiUrl: first.apiUrl };
    await within(world, 10_000, processOf(first).replica.bootstrap(input));
    const driver = startDriver(
      { world, temporal, datacenters: () => datacenters, desired, rng: world.rng.fork("driver") },
      first,
    );
    for (let waited = 0; waited < FORM_MS && !driver.settled; waited += 100)
      await pause(world, 100);
    if (!driver.settled) throw new Error("the cluster did not form");
    driver.stopped = true;
    if (setting.down !== null)
      processOf(datacenters[setting.down] as SimDatacenter).kill("it is down in this setting");
  }
  return {
    form,
    run: (operation) => {
      const send = () =>
        run(
          world,
          processOf(datacenters[operation.datacenter] as SimDatacenter),
          seen[operation.datacenter] as Seen,
          operation,
          setting,
          problems,
        );
      const gate = gates[operation.datacenter];
      return isBounded && !operation.isRead && gate !== undefined
        ? gate.through(operation.key, send)
        : send();
    },
    orders: () => seen.filter((_, i) => i !== setting.down).map(({ order }) => order),
    traffic: () => ({ ...traffic }),
    problems,
  };
}

function processOf(datacenter: SimDatacenter): Process {
  const [process] = running(datacenter);
  if (process === undefined) throw new Error(`datacenter ${datacenter.number} is down`);
  return process;
}

async function run(
  world: World,
  process: Process,
  seen: Seen,
  operation: Operation,
  setting: Setting,
  problems: string[],
): Promise<void> {
  const key = operation.key as Key;
  try {
    if (operation.isRead) {
      const { version } = await process.replica.read(key, "linearizable", TIMEOUT_MS);
      Object.assign(operation, { version, commitMs: world.schedule.nowMs() });
    } else {
      const value: Bytes = new Uint8Array(setting.workload.valueBytes);
      const input = {
        commands: [{ kind: "set", key, value } as const],
        idempotencyKey: null,
        timeoutMs: TIMEOUT_MS,
      };
      const { instance, path } = await process.replica.propose(input);
      operation.version = (seen.order.get(key)?.indexOf(instance) ?? -1) + 1;
      operation.commitMs = seen.committedMs.get(instance) ?? null;
      operation.path = path === "fast" ? "fast" : "slow";
      operation.chain = seen.depths.get(instance) ?? 1;
      if (operation.version === 0)
        problems.push(`${instanceName(instance)} was acknowledged but not executed`);
    }
    operation.endMs = world.schedule.nowMs();
  } catch (error) {
    // Without an end time, it counts as having no response.
    world.trace.line([], () => `operation ${operation.number}: ${error}`);
  }
}

type Applied = Parameters<NonNullable<SimDatacenter["disk"]["watch"]>>[0];

function readAlong(
  { schedule }: World,
  { codec }: SimDatacenter,
  seen: Seen,
  { puts, appends }: Applied,
): void {
  for (const { name, bytes } of puts) {
    if (name[0] !== "i" || name[1] !== ":") continue;
    const record = codec.decode({ kind: "instance", name }, bytes).record as InstanceRecord;
    if (record.phase !== "committed" || seen.committedMs.has(record.id)) continue;
    seen.committedMs.set(record.id, schedule.nowMs());
    seen.waits.set(
      record.id,
      record.deps.explicit.filter((id) => !seen.executed.has(id)),
    );
  }
  for (const bytes of appends) {
    const { instance, writes } = codec.decodeChange(bytes) as Change;
    seen.executed.add(instance);
    seen.depths.set(
      instance,
      1 + Math.max(0, ...(seen.waits.get(instance) ?? []).map((id) => seen.depths.get(id) ?? 0)),
    );
    seen.waits.delete(instance);
    for (const { kind, id } of writes) {
      if (kind !== "value" || id === "") continue;
      const order = seen.order.get(id) ?? [];
      seen.order.set(id, order);
      order.push(instance);
    }
  }
}

type PeersDeps = {
  readonly world: World;
  readonly setting: Setting;
  readonly datacenters: readonly SimDatacenter[];
  readonly observer: ReturnType<typeof createObserver>;
  readonly traffic: { messages: number; bytes: number };
};

/** A lossless network with the latencies of the matrix. Traffic is counted in encoded bytes. */
function createPeers({
  world,
  setting,
  datacenters,
  observer,
  traffic,
}: PeersDeps): (process: () => Process) => Peers {
  const rng = world.rng.fork("ways");
  const delayMs = (from: SimDatacenter, to: SimDatacenter) =>
    oneWay(setting, rng, from.number - 1, to.number - 1);
  const due = setting.protocol === "epaxos-star-toq" ? dueMs(setting) : null;
  const count = (bytes: Uint8Array) => {
    traffic.messages++;
    traffic.bytes += bytes.length;
  };
  type Options = Parameters<Peers["request"]>[2];
  const send = (
    from: Process,
    url: string,
    to: ReplicaId | 0,
    request: PeerRequest,
    { timeoutMs, signal }: Options,
  ) =>
    new Promise<PeerResponse>((resolve, reject) => {
      if (!from.alive) return;
      const datacenter = datacenters.find((each) => each.url === url);
      if (datacenter === undefined || signal?.aborted === true)
        return reject(new PeerUnreachable(`nothing is sent to ${url}`));
      const fail = (why: string) => {
        world.schedule.cancel(timer);
        signal?.removeEventListener("abort", giveUp);
        if (from.alive) reject(new PeerUnreachable(why));
      };
      const giveUp = () => fail("given up");
      const timer = world.schedule.after(timeoutMs, () => fail(`no reply within ${timeoutMs} ms`));
      signal?.addEventListener("abort", giveUp);
      observer.onRequest(from, request);
      const envelope: RequestEnvelope = { header: from.replica.header(to), requests: [request] };
      count(encodeRequest(LATEST_VERSION, envelope));
      const isHeld = due !== null && request.kind === "preAccept";
      world.schedule.after(
        Math.max(
          delayMs(from.datacenter, datacenter),
          isHeld ? (due[from.datacenter.number - 1] as number) : 0,
        ),
        async () => {
          const [target] = running(datacenter);
          if (target === undefined) return;
          const response = await target.replica.handle(envelope);
          const [reply] = response.replies;
          if (!target.alive || reply === undefined) return;
          observer.onReply(target, request, reply);
          count(encodeReply(LATEST_VERSION, response));
          world.schedule.after(delayMs(datacenter, from.datacenter), () => {
            if (!from.alive) return;
            world.schedule.cancel(timer);
            signal?.removeEventListener("abort", giveUp);
            resolve({ header: response.header, reply });
          });
        },
      );
    });
  return (process) => {
    let addresses: ReadonlyMap<ReplicaId, string> = new Map();
    return {
      request: async (to, request, options) =>
        send(process(), addresses.get(to) ?? "", to, request, options),
      requestUrl: (url, to, request, options) => send(process(), url, to, request, options),
      setAddresses(next) {
        addresses = new Map(next);
      },
    };
  };
}

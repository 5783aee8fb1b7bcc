/**
 * The columns of the matrix: an open-loop load that calls the replicas directly. README.md
 * describes each.
 */
import type { ProposeResult, Replica } from "../../../proposals/api.ts";
import type { Change, InstanceId, Key } from "../../../protocol/types.ts";
import { running, type SimDatacenter } from "../../../sim/datacenter.ts";
import type { Scene } from "./scene.ts";

export const SHARED_KEY = "shared/key" as Key;
export const TIMEOUT_MS = 10_000;
const REQUEST = { idempotencyKey: null, timeoutMs: TIMEOUT_MS };
const LIST = {
  prefix: "shared/",
  after: null,
  limit: 10,
  delimiter: "",
  read: "linearizable",
  timeoutMs: TIMEOUT_MS,
} as const;

/** The region's servers take requests in turn. */
function replicaFor(scene: Scene, region: SimDatacenter, n: number): Replica | undefined {
  const servers = region === scene.bad && scene.isDraining ? [] : running(region);
  return servers[n % servers.length]?.replica;
}

/**
 * A request that a server refuses during its backoff goes to the next one, as with the client
 * library.
 */
function send<T>(
  scene: Scene,
  region: SimDatacenter,
  n: number,
  request: (replica: Replica) => Promise<T>,
): Promise<T> | undefined {
  const replica = replicaFor(scene, region, n);
  if (replica === undefined) return undefined;
  return request(replica).catch((error) => {
    const next = replicaFor(scene, region, n + 1);
    if (error.code !== "notReady" || !replica.isBackingOff() || next === undefined) throw error;
    return request(next);
  });
}

export function write(
  scene: Scene,
  region: SimDatacenter,
  n: number,
  key: string,
  bytes = 8,
): Promise<ProposeResult> | undefined {
  const commands = [{ kind: "set", key: key as Key, value: new Uint8Array(bytes) }] as const;
  return send(scene, region, n, (replica) => replica.propose({ ...REQUEST, commands }));
}

export function startSharedWrites(scene: Scene): void {
  for (const region of scene.healthy)
    scene.arrive("write", region, 5, (n) => write(scene, region, n, SHARED_KEY));
}

export async function startLoad(scene: Scene): Promise<void> {
  const { bad, healthy, learner, arrive, measure } = scene;
  const read = (replica: Replica) => replica.read(SHARED_KEY, "linearizable", TIMEOUT_MS);
  const list = (replica: Replica) => replica.list(LIST);
  const watchers = healthy.map((region) => ({ region, untilSeen: watchChanges(region) }));
  const startAt = async (region: SimDatacenter) => {
    const start = (
      column: string,
      perSecond: number,
      request: (replica: Replica) => Promise<unknown>,
    ) => arrive(column, region, perSecond, (n) => send(scene, region, n, request));
    const { lease } = await running(region)[0].replica.grantLease({ ...REQUEST, ttlMs: 15_000 });
    start("read", 5, read);
    start("list", 2, list);
    start(
      "bounded",
      5,
      async (replica) =>
        (await replica.readIfFresh(SHARED_KEY, 1_000, TIMEOUT_MS)) ?? read(replica),
    );
    arrive("other", region, 2, (n) => write(scene, region, n, "other"));
    start("renew", 2, (replica) => replica.renewLease({ lease, timeoutMs: TIMEOUT_MS }));
    arrive("fresh", region, 3, (n) =>
      write(scene, region, n, `fresh/${region.number}/${n}`)?.then(({ instance }) => {
        for (const watcher of watchers)
          if (watcher.region !== region)
            measure("watch", watcher.region, watcher.untilSeen(instance));
      }),
    );
  };
  await Promise.all(healthy.map(startAt));
  if (learner !== null) {
    arrive("edge read", learner, 5, (n) => send(scene, learner, n, read));
    arrive("edge list", learner, 2, (n) => send(scene, learner, n, list));
  }
  startSharedWrites(scene);
  arrive("own", bad, 20, (n) => write(scene, bad, n, SHARED_KEY));
  arrive("own fresh", bad, 5, (n) => write(scene, bad, n, `fresh/${bad.number}/${n}`));
}

/**
 * @returns a function that waits until an instance is in the region's change stream, from which
 *   watches are served
 */
function watchChanges({ disk, codec }: SimDatacenter): (id: InstanceId) => Promise<void> {
  const seen = new Set<InstanceId>();
  const waiters = new Map<InstanceId, (() => void)[]>();
  const observe = disk.watch;
  disk.watch = (applied) => {
    observe?.(applied);
    for (const bytes of applied.appends) {
      const { instance } = codec.decodeChange(bytes) as Change;
      seen.add(instance);
      for (const wake of waiters.get(instance) ?? []) wake();
    }
  };
  return (id) =>
    new Promise((resolve) =>
      seen.has(id) ? resolve() : waiters.set(id, [...(waiters.get(id) ?? []), resolve]),
    );
}

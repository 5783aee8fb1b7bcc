/**
 * The global record of what all replicas have ever stored. No later write of any replica may
 * contradict it.
 */
import { footprints } from "../../protocol/conflict.ts";
import { instanceName } from "../../protocol/ids.ts";
import type {
  Access,
  Ballot,
  ChainLink,
  Deps,
  Footprint,
  Frontier,
  IndexRecord,
  InstanceId,
  InstanceRecord,
  KeyState,
  Payload,
  Progress,
  ReplicaId,
  ReplicaState,
  Value,
} from "../../protocol/types.ts";
import type { SimDatacenter } from "../datacenter.ts";
import { violate, type World } from "../world.ts";
import { emptyTrust, type Trust } from "./trust.ts";

export type Decided = { readonly value: Value; readonly deps: Deps; readonly epoch: number };
export type Accepted = {
  readonly value: Value;
  readonly deps: Deps;
  readonly replicas: Set<ReplicaId>;
};

/**
 * A replica's position in the order of one footprint: the writes executed, and the reads and adds
 * since the last write.
 */
export type Position = {
  writes: number;
  reads: number;
  readSum: number;
  adds: number;
  addSum: number;
};

/** The decoded current contents of one datacenter's storage. */
export type Mirror = {
  readonly datacenter: SimDatacenter;
  readonly instances: Map<InstanceId, InstanceRecord>;
  readonly index: Map<Footprint, IndexRecord>;
  /** Dependencies with which each instance was pre-accepted here. */
  readonly preAccepted: Map<InstanceId, Deps>;
  readonly positions: Map<Footprint, Position>;
  /** The instances that it has executed, in order. Each snapshot transfer begins a new list. */
  readonly executions: InstanceId[][];
  replica: ReplicaState | null;
  chain: readonly ChainLink[];
  progress: Progress | null;
  /** The highest epoch that it ever activated. */
  activated: number;
  /**
   * The highest global floor that it ever had. Records below it may be pruned, even after a resync.
   */
  floor: Frontier;
  /** The highest executed frontier that it ever had, including before a resync. */
  executed: Frontier;
  /** The newest epoch that its last snapshot may have instances of. */
  snapshotEpoch: number;
  /** The latest purge day whose start it ever had executed. */
  day: number;
  /** The highest version of each key that it has assigned by executing. */
  readonly versions: Map<string, number>;
  readonly keys: Map<string, KeyState>;
  /** Called after each transaction that has put one of `keys`. */
  onKeys: () => void;
  /**
   * The members according to the changes that it has executed, with the virtual time at which it
   * learned of each.
   */
  members: ReadonlyMap<ReplicaId, number>;
};

export type Ledger = {
  readonly world: World;
  /** Since when all surviving members have been reachable, or null during the faults. */
  calmSinceMs: number | null;
  readonly mirrors: Map<number, Mirror>;
  readonly decided: Map<InstanceId, Decided>;
  /** For each column and epoch, the highest slot that a record assigns to that epoch. */
  readonly begun: Map<ReplicaId, number[]>;
  readonly initial: Map<InstanceId, { readonly payload: Payload; readonly deps: Deps }>;
  /** By instance, then by ballot. */
  readonly accepted: Map<InstanceId, Map<string, Accepted>>;
  /** Replicas that durably pre-accepted it with its owner's own dependencies. */
  readonly agreed: Map<InstanceId, Set<ReplicaId>>;
  /** When any replica first stored the instance as executed, in virtual milliseconds. */
  readonly executed: Map<InstanceId, number>;
  /** Committed commands by what they touch. */
  readonly touched: Map<Footprint, { readonly id: InstanceId; readonly access: Access }[]>;
  readonly footprints: Map<InstanceId, ReadonlyMap<Footprint, Access>>;
  /** Element e-1: the link of epoch e. */
  readonly chain: ChainLink[];
  /** Called when an epoch is decided. */
  onLink: () => void;
  /** Instance that executed an idempotency key first. */
  readonly idempotencyKeys: Map<string, InstanceId>;
  /** The instance that gave a key a version, by `VERSION KEY`, without plain adds. */
  readonly versions: Map<string, InstanceId>;
  readonly removed: Set<ReplicaId>;
  /** The latest purge day whose start some replica has executed. */
  day: number;
  /** The epoch in which each purge day began. */
  readonly dayEpochs: Map<number, number>;
  /** The latest purge day on which a tombstone was purged. */
  purgedOnDay: number;
  /** The newest deletion of each key. */
  readonly deletions: Map<string, { readonly version: number; readonly instance: InstanceId }>;
  /** Whether a firewall separates these datacenters, which it may do after the faults too. */
  isCut: (a: SimDatacenter, b: SimDatacenter) => boolean;
  /** The state digest at the end of each epoch, and the datacenter that recorded it first. */
  readonly ends: Map<number, { readonly digest: string; readonly by: number }>;
  /** The process that sent Recover at each ballot. */
  readonly coordinators: Map<string, string>;
  readonly trust: Trust;
  /**
   * For each footprint, the global order of its writes, and the position of every command relative
   * to them.
   */
  readonly order: Map<
    Footprint,
    { readonly writes: InstanceId[]; readonly places: Map<InstanceId, string> }
  >;
};

export function createLedger(world: World): Ledger {
  return {
    world,
    calmSinceMs: null,
    mirrors: new Map(),
    decided: new Map(),
    begun: new Map(),
    initial: new Map(),
    accepted: new Map(),
    agreed: new Map(),
    executed: new Map(),
    touched: new Map(),
    footprints: new Map(),
    chain: [],
    onLink: () => {},
    idempotencyKeys: new Map(),
    versions: new Map(),
    removed: new Set(),
    day: 0,
    dayEpochs: new Map(),
    purgedOnDay: 0,
    deletions: new Map(),
    isCut: () => false,
    ends: new Map(),
    coordinators: new Map(),
    trust: emptyTrust(),
    order: new Map(),
  };
}

export function createMirror(datacenter: SimDatacenter): Mirror {
  return {
    datacenter,
    instances: new Map(),
    index: new Map(),
    preAccepted: new Map(),
    positions: new Map(),
    executions: [[]],
    replica: null,
    chain: [],
    progress: null,
    activated: 0,
    floor: [],
    executed: [],
    snapshotEpoch: 0,
    day: 0,
    versions: new Map(),
    keys: new Map(),
    onKeys: () => {},
    members: new Map(),
  };
}

export function atBallot(id: InstanceId, { epoch, counter, replica }: Ballot): string {
  return `${instanceName(id)}@${epoch}.${counter}.${replica}`;
}

export function footprintsOf(
  ledger: Ledger,
  id: InstanceId,
  payload: Payload,
): ReadonlyMap<Footprint, Access> {
  let found = ledger.footprints.get(id);
  if (found === undefined) {
    found = footprints(payload);
    ledger.footprints.set(id, found);
  }
  return found;
}

/** Reports a violation at this replica, which ends the run. */
export function broken(
  ledger: Ledger,
  mirror: Mirror,
  invariant: string,
  message: string,
  ids: readonly InstanceId[],
): void {
  violate(ledger.world, invariant, `at datacenter ${mirror.datacenter.number}: ${message}`, ids);
}

export function replicaIdOf(mirror: Mirror): ReplicaId {
  return (mirror.replica?.self ?? 0) as ReplicaId;
}

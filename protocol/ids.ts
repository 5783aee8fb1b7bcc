import { assert } from "./assert.ts";
import type { InstanceId, ReplicaId, Slot } from "./types.ts";

const COLUMN = 2 ** 40;
/** The highest replica id. With 40 bits for the slot, an instance id is still a safe integer. */
export const REPLICA_ID_MAX = 8191;
export const SLOT_MAX = COLUMN - 1;

export function replicaId(value: number): ReplicaId {
  assert(
    Number.isInteger(value) && value >= 1 && value <= REPLICA_ID_MAX,
    `replica id out of range: ${value}`,
  );
  return value as ReplicaId;
}

export function slot(value: number): Slot {
  assert(Number.isInteger(value) && value >= 1 && value <= SLOT_MAX, `slot out of range: ${value}`);
  return value as Slot;
}

export function instanceId(replica: ReplicaId, position: Slot): InstanceId {
  return (replica * COLUMN + position) as InstanceId;
}

/** The replica in whose column the instance is. */
export function ownerOf(id: InstanceId): ReplicaId {
  return Math.floor(id / COLUMN) as ReplicaId;
}

export function slotOf(id: InstanceId): Slot {
  // `%` on a number of this size is a call into the C library.
  return (id - ownerOf(id) * COLUMN) as Slot;
}

/** A step looks up one instance many times, and a new string would be hashed again each time. */
const lastNamed = { id: -1, name: "" };

/** `R.SLOT`, as people and URLs write it. */
export function instanceName(id: InstanceId): string {
  if (lastNamed.id !== id) {
    lastNamed.id = id;
    lastNamed.name = `${ownerOf(id)}.${slotOf(id)}`;
  }
  return lastNamed.name;
}

/** The inverse of `instanceName`. null: the text names no instance. */
export function parseInstanceName(name: string): InstanceId | null {
  const match = /^([1-9]\d{0,3})\.([1-9]\d{0,12})$/.exec(name);
  if (match === null) return null;
  const replica = Number(match[1]);
  const position = Number(match[2]);
  if (replica > REPLICA_ID_MAX || position > SLOT_MAX) return null;
  return instanceId(replica as ReplicaId, position as Slot);
}

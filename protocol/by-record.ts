import type { RecordKind } from "./types.ts";

/**
 * Values by the kind and id of a record. A single key made of both would be a new string for each
 * look-up, and hashed each time.
 */
export type ByRecord<T> = Map<RecordKind, Map<string, T>>;

export function getFrom<T>(all: ByRecord<T>, kind: RecordKind, id: string): T | undefined {
  return all.get(kind)?.get(id);
}

export function setIn<T>(all: ByRecord<T>, kind: RecordKind, id: string, value: T): void {
  const ofKind = all.get(kind);
  if (ofKind === undefined) all.set(kind, new Map([[id, value]]));
  else ofKind.set(id, value);
}

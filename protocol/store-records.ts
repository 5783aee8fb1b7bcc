/** The records that describe one store and its processes. No rule of consensus reads them. */

/**
 * The heartbeat of a process that uses this store, with the newest cluster format that it supports
 * (RECONFIGURE 21).
 */
export type ProcessHeartbeat = {
  readonly name: string;
  readonly build: string;
  readonly format: number;
  /** Rises while the process runs. */
  readonly beat: number;
};
export type ProcessesRecord = { readonly processes: readonly ProcessHeartbeat[] };

/**
 * Until this wall-clock time, executed changes include previous values, because a watcher has
 * requested them.
 */
export type PreviousRecord = { readonly untilMs: number };

/**
 * The random id of the storage, chosen by the first process that opened it. It identifies a joining
 * replica that has no id yet.
 */
export type StorageRecord = { readonly incarnation: string };

/** The mark of a replica that has lost records, with the names of the first few (INTEGRITY 4). */
export type LossRecord = { readonly suspendsVoting: boolean; readonly names: readonly string[] };

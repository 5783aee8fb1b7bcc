/** A small typed client for the HTTP API of an Epoxy cluster. */
import { assembleClient, type ClientOptions, type Credential, checkClientOptions } from "./assemble.ts";
import { systemRuntime } from "./runtime.ts";
import { createAgent } from "./undici-agent.ts";

export type { ElectOptions } from "./acquire.ts";
export type { ClientOptions, Credential } from "./assemble.ts";
export { type Bytes, fromWire, textOf, toWire, type WireBytes } from "./bytes.ts";
export type { Cache, CacheOptions } from "./cache.ts";
export type { CallOptions, CommandOptions, LeaseOption, Limits, WriteOptions } from "./commands.ts";
export type * from "./deprecated-types.ts";
export type { LockOptions } from "./elections.ts";
export { NothingHappened, OutcomeUnknown, RequestError } from "./errors.ts";
export type { HistoryEntry, HistoryOptions, KeyHistory } from "./history.ts";
export type { Holding, LockHandle } from "./holdings.ts";
export type { Condition, PutOptions, ReadOptions } from "./keys.ts";
export type { Lease, LeaseHandle, LeaseOptions, LossReason, RevokeOptions } from "./leases.ts";
export type { CountOptions, DeletePrefixOptions, ListAllOptions, ListOptions, ListPage } from "./lists.ts";
export { type LockKey, parseLockKey } from "./lock-keys.ts";
export type { LockStatus } from "./lock-status.ts";
export type { MaxAgeOption } from "./max-age.ts";
export type { Reservation, ReserveOptions } from "./reservations.ts";
export type { RollbackOptions, RollbackResponse } from "./rollback.ts";
export type { Snapshot, SnapshotOptions } from "./snapshot.ts";
export type * from "./types.ts";
export type { Change, UpdateOptions, UpdateResponse } from "./update.ts";
export type { WatchOptions } from "./watch.ts";

/** What `createClient` returns. Later releases add methods, so a test double should pick those that it needs. */
export type FullClient = ReturnType<typeof assembleClient>;
/** Programs implement this type in their test doubles, so it gains no methods. */
export type Client = Omit<FullClient, "history" | "rollback" | "snapshot" | "watchBatches">;

/**
 * The parameters of methods are bivariant, so a wrapper that takes only strings as credentials is a `typeof createClient` too. The last
 * overload is the one that `Parameters<typeof createClient>` takes, and programs read strings from that type. As in `HandleMethod`, the
 * type parameter lets a wrapper return only a `Client`.
 */
type CreateClient = {
  create<Result extends Client = FullClient>(options: ClientOptions<Credential>): Result;
  create<Result extends Client = FullClient>(options: ClientOptions): Result;
}["create"];

export const createClient: CreateClient = (options: ClientOptions<Credential>) => {
  checkClientOptions(options);
  return assembleClient(options, { agent: createAgent(options), runtime: systemRuntime });
};

/**
 * The types of a client. Programs implement them in their test doubles and wrappers, so neither may
 * gain a required method. test/types keeps programs of earlier releases that check this.
 */
import type { assembleClient } from "./assemble.ts";

type Assembled = ReturnType<typeof assembleClient>;

/** The methods of 0.3.0. Never add to this list. */
type BaseName =
  | "add"
  | "addReplica"
  | "cache"
  | "cancelReconfiguration"
  | "checkAndSet"
  | "close"
  | "cluster"
  | "count"
  | "delete"
  | "deletePrefix"
  | "elect"
  | "endLease"
  | "forgetDeletedKeys"
  | "get"
  | "getReservation"
  | "init"
  | "instance"
  | "leader"
  | "lease"
  | "list"
  | "listAll"
  | "lock"
  | "lockStatus"
  | "propose"
  | "purgeTombstones"
  | "put"
  | "raw"
  | "recover"
  | "rejoin"
  | "removeReplica"
  | "renewLease"
  | "replaceReplica"
  | "reserve"
  | "revokeLease"
  | "setReplicas"
  | "takeover"
  | "txn"
  | "update"
  | "upgrade"
  | "watch";
/** The methods that `FullClient` required in 0.4.0. Never add to this list. */
type RequiredName = BaseName | "history" | "rollback" | "snapshot" | "watchBatches";

/**
 * Makes methods optional to implement, yet callable without a check: TypeScript adds no `undefined`
 * to a mapped optional property whose type includes `void`.
 */
type Optional<Methods> = {
  // biome-ignore lint/suspicious/noConfusingVoidType: `undefined` would demand a check
  [Name in keyof Partial<Methods>]: Methods[Name] | (Methods[Name] & void);
};
/** Every method that is in neither list is optional. */
type AllMethods = Pick<Assembled, RequiredName> & Optional<Omit<Assembled, RequiredName>>;

type NamesByLevel = { readonly base: BaseName; readonly [level: string]: keyof AllMethods };
/**
 * Write `Client` or `FullClient` instead. It is exported so that TypeScript can name it in a
 * program's declaration files.
 *
 * Up to 0.3.0 `createClient` returned a `Client`, so programs assign one where the type is inferred
 * from that call. TypeScript allows this, because it first compares two uses of one alias by their
 * arguments, and `any` is assignable to "base". The tuples below keep this alias on both types.
 */
export type ClientMethods<Level extends string> = Pick<AllMethods, NamesByLevel[Level]>;

/** What `createClient` returns. A test double should pick the methods that it needs. */
// biome-ignore lint/suspicious/noExplicitAny: no other type is assignable both to and from "base"
export type FullClient = [ClientMethods<any>][0];
/** The client without `history`, `rollback`, `snapshot`, `watchBatches` and all later methods. */
export type Client = [ClientMethods<"base">][0];

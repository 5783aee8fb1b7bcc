/**
 * A program that compiled with 0.3.0, where `createClient` returned a `Client`. Nothing runs it. A
 * statement that compiles may never be changed to make a later release pass.
 */
import { type Client, createClient } from "../../epoxy-client/src/client.ts";

const connect = () => createClient({ endpoints: ["http://127.0.0.1:7110"] });

export function reassign(given: Client): Client[] {
  let current = connect();
  const pool = [current];
  current = given;
  pool.push(given, current);
  return pool;
}

export class Sessions {
  readonly store;
  constructor(store = connect()) {
    this.store = store;
  }
}
export const inject = (given: Client) => new Sessions(given);

const shared = connect();
const readMotto = (from: typeof shared) => from.get("motto");
export const readWith = (given: Client) => readMotto(given);

export function replaceFactory(given: Client) {
  const factory: typeof createClient = () => given;
  const result: ReturnType<typeof createClient> = given;
  return [factory, result];
}

/** Every method of a client of 0.3.0. */
type Name =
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
export function double(methods: { [Each in Name]: Client[Each] }): Client {
  // A double's own members may have the names of later methods.
  const recording = { ...methods, history: ["put"], snapshot: 7 };
  return recording;
}
export const callCounts = (counts: Record<Name, number>): Record<keyof Client, number> => counts;

interface Spy extends Client {
  readonly calls: string[];
}
/**
 * A type that is derived from `Client` needs an annotation since 0.4.0. It would fit the inferred
 * type only if the methods of 0.4.0 were optional, and `ownInterface` in the program of that
 * release requires them.
 */
export function derived(spy: Spy, counted: Client & { count: number }): Client[] {
  let inferred = connect();
  // @ts-expect-error It is an interface that extends `Client`.
  inferred = spy;
  // @ts-expect-error It is an intersection with `Client`.
  inferred = counted;
  // @ts-expect-error It is a spread of a `Client`.
  inferred = { ...spy, close: async () => {} };
  const annotated: Client[] = [connect(), spy, counted, { ...spy, close: async () => {} }];
  return [inferred, ...annotated];
}

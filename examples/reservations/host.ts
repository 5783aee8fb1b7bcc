/** The actors that run in this process. Each has a reservation under one of the host's leases. */
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Client,
  type LeaseHandle,
  NothingHappened,
  text,
} from "../../epoxy-client/src/client.ts";

export type HostOptions = {
  /** The value under the keys of this host's actors. No other host may have this name. */
  readonly name: string;
  /** A client whose first endpoint is the Epoxy datacenter beside this host. */
  readonly epoxy: Client;
  readonly ttlMs: number;
};
/** The actors that share a lease. */
type Group = {
  readonly lease: LeaseHandle;
  /** These include the keys whose reservation has no known outcome yet. */
  readonly keys: Set<string>;
  /** How many keys the lease had when Epoxy refused another one. */
  keysMax: number;
};
export type Actor = { readonly group: Group; readonly version: number; readonly token: number };
/** `actor` is present if this host is the owner. */
export type Found = { readonly owner: string; readonly actor?: Actor; readonly isNew?: boolean };

export function createHost({ name, epoxy, ttlMs }: HostOptions) {
  const actors = new Map<string, Actor>();
  const groups = new Set<Group>();
  const turns = new Map<string, Promise<unknown>>();
  let granting: Promise<void> | undefined;

  /**
   * Serializes the reservations and releases of a key. Otherwise a second reservation would fence
   * the running actor, or a late response could start an actor whose key was released.
   */
  function inTurn<T>(key: string, work: () => Promise<T>): Promise<T> {
    const turn = (turns.get(key) ?? Promise.resolve()).then(work, work).finally(() => {
      if (turns.get(key) === turn) turns.delete(key);
    });
    turns.set(key, turn);
    return turn;
  }

  async function addLease(): Promise<void> {
    const lease = await epoxy.lease({ ttlMs });
    lease.signal.throwIfAborted();
    const group: Group = { lease, keys: new Set(), keysMax: Number.POSITIVE_INFINITY };
    groups.add(group);
    // The keys of a lost lease may soon have other owners, so its actors stop.
    lease.signal.addEventListener("abort", () => {
      groups.delete(group);
      for (const key of group.keys) actors.delete(key);
    });
  }

  /** Adds the key to the lease that may have it already, or else to one with room for it. */
  async function assignLease(key: string): Promise<Group> {
    for (;;) {
      const group =
        [...groups].find(({ keys }) => keys.has(key)) ??
        [...groups].find(({ keys, keysMax }) => keys.size < keysMax);
      group?.keys.add(key);
      if (group !== undefined) return group;
      granting ??= addLease().finally(() => (granting = undefined));
      await granting;
    }
  }

  async function start(key: string): Promise<Found> {
    const group = await assignLease(key);
    const { lease, keys } = group;
    try {
      const { owner, version, token } = await epoxy.reserve(key, name, { lease });
      if (version === undefined || token === undefined) {
        keys.delete(key);
        return { owner: text(owner) };
      }
      if (lease.signal.aborted) return start(key);
      const actor = { group, version, token };
      actors.set(key, actor);
      return { owner: name, actor, isNew: true };
    } catch (error) {
      if (!(error instanceof NothingHappened)) throw error;
      keys.delete(key);
      if (error.code === "tooLarge" && error.details["lease"] === lease.id)
        group.keysMax = keys.size;
      // The handle would learn of the loss only at its next renewal.
      else if (error.code === "leaseNotFound") await lease.revoke();
      else throw error;
      return start(key);
    }
  }

  /** Repeats the release until it has a result, or until the lease's end deletes the key anyway. */
  async function release(key: string, { group, version }: Actor): Promise<void> {
    const checks = [
      { key, expectVersion: version },
      { key, expectOneOf: [name] },
    ];
    while (!group.lease.signal.aborted) {
      try {
        await epoxy.txn({ checks, commands: [{ kind: "delete", key }] });
        break;
      } catch {
        await sleep(100);
      }
    }
    group.keys.delete(key);
  }

  return {
    name,
    isRunning: (key: string): boolean => actors.has(key),
    leases: (): LeaseHandle[] => [...groups].map(({ lease }) => lease),
    /** Finds the key's actor. For a free key, it creates one if it may, or else returns null. */
    find: (key: string, mayCreate: boolean) =>
      inTurn(key, async (): Promise<Found | null> => {
        const actor = actors.get(key);
        if (actor !== undefined) return { owner: name, actor };
        const owner = mayCreate ? name : (await epoxy.get(key))?.value;
        if (owner == null) return null;
        // An earlier process of this host may have left the key. It moves to a present lease.
        return owner === name ? start(key) : { owner: text(owner) };
      }),
    /** Stops the actor and releases its key, unless it has stopped already. */
    stop: (key: string, actor: Actor) =>
      inTurn(key, async () => {
        if (actors.get(key) !== actor) return;
        actors.delete(key);
        await release(key, actor);
      }),
  };
}

export type Host = ReturnType<typeof createHost>;

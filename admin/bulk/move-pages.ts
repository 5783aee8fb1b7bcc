/**
 * The reads of `epoxy cp` and `epoxy mv`: the source in pages that fit into one request, and the
 * destination of each key.
 */

import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire, queryOf, toWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { KeyResponse } from "../../epoxy-client/src/core/types.ts";
import { keyBytesMax } from "../../epoxy-client/src/locks/lock-keys.ts";
import { clusterIdOf } from "../../epoxy-client/src/transport/cluster-id.ts";
import { jsonWith } from "../../epoxy-client/src/transport/outcome.ts";
import { concat, hexOf, utf8Length } from "../../lib/input/bytes.ts";
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { createImportReader } from "./import-reads.ts";
import { buildMoveTxn, isSkipped, type Move, type Pair, planStep, type Step } from "./move-plan.ts";

export type Mover = {
  readonly client: Pick<
    Client,
    "get" | "getMany" | "list" | "listAll" | "count" | "propose" | "raw"
  >;
  readonly move: Move;
  readonly signal?: AbortSignal | undefined;
  /** Whether the user has agreed to a step. By default, `move` alone decides. */
  readonly isApproved?: (step: Step) => boolean;
};
type Reader = Pick<Mover, "signal"> & {
  readonly client: Pick<Client, "get" | "listAll" | "raw">;
  readonly move: Pick<Move, "isPrefix">;
};
/** `isWhole`: the source has no other page. */
export type Page = { readonly pairs: readonly Pair[]; readonly isWhole: boolean };

/** A key takes two commands, and a proposal has at most 512. */
export const pageKeysMax = 256;
/**
 * A request has at most 4 MiB, and its results, which repeat the value of each failed check, at
 * most 3.5 MiB.
 */
const pageBytesMax = 3.5 * 1024 * 1024;
/** The reads in flight. Each may return 1 MiB. */
const readsMax = 64;
/**
 * A lease id starts with this many digits of the id of the cluster that granted it (spec/LEASES.md
 * step 2).
 */
const clusterDigits = 8;

/** @throws InputError if a destination is too long */
export async function* readMovePages(mover: Mover): AsyncGenerator<Page> {
  const { move } = mover;
  const fromBytes = fromWire(move.from).length;
  const toBytes = fromWire(move.to);
  let pairs = [] as Pair[];
  let bytes = 0;
  let isWhole = true;
  for await (const source of entriesAt(mover, move.from)) {
    const to = concat([toBytes, fromWire(source.key).subarray(fromBytes)]);
    if (to.length > keyBytesMax)
      throw new InputError(
        `a destination key would have ${to.length} bytes, and a key has at most ${keyBytesMax}: choose a shorter one`,
      );
    const pair = { source, to: toWire(to) };
    const largest = buildMoveTxn({ ...move, isCopy: false }, [
      { ...pair, outcome: "overwrite", version: Number.MAX_SAFE_INTEGER },
    ]);
    const size = utf8Length(JSON.stringify(largest));
    if (pairs.length === pageKeysMax || bytes + size > pageBytesMax) {
      yield { pairs, isWhole: false };
      pairs = [];
      bytes = 0;
      isWhole = false;
    }
    pairs.push(pair);
    bytes += size;
  }
  if (pairs.length > 0) yield { pairs, isWhole };
}

/**
 * Returns the function that plans the steps of a page. It reads each destination by name, so the
 * cost does not depend on what else the destination's folder has. If that folder is empty at the
 * start of a large move, the destinations are taken as absent, which their transactions check. With
 * `rereads` it reads both keys, and drops the sources that were deleted.
 */
export async function createPlanner(
  mover: Mover,
): Promise<(pairs: readonly Pair[], rereads: boolean) => Promise<Step[]>> {
  const { client, move, signal } = mover;
  const isLocked = await consulLocksOf(mover, [move.from, move.to]);
  const needsRestoredLease = createLeaseCheck(mover);
  let readFirst: ReturnType<typeof createImportReader> | undefined;
  const readDestination = async (key: WireBytes, keyCount: number) => {
    readFirst ??= createImportReader(client, { prefix: fromWire(move.to), keyCount, signal });
    return (await readFirst([key]))[0] ?? null;
  };
  const plan = async (
    { source: listed, to }: Pair,
    rereads: boolean,
    keyCount: number,
  ): Promise<Step[]> => {
    const [source, destination] = await Promise.all([
      rereads ? client.get(listed.key, { signal }) : listed,
      rereads ? client.get(to, { signal }) : readDestination(to, keyCount),
    ]);
    if (source === null) return [];
    const step = planStep(move, { source, to }, destination);
    if (isLocked(source.key) || isLocked(to)) return [{ ...step, outcome: "lock" }];
    if (!isSkipped(step.outcome) && mover.isApproved?.(step) === false)
      return [{ ...step, outcome: "unapproved" }];
    return [(await needsRestoredLease(step)) ? { ...step, outcome: "leaseEnded" } : step];
  };
  return async (pairs, rereads) => {
    const steps: Step[] = [];
    for (let at = 0; at < pairs.length; at += readsMax)
      steps.push(
        ...(
          await Promise.all(
            pairs.slice(at, at + readsMax).map((pair) => plan(pair, rereads, pairs.length)),
          )
        ).flat(),
      );
    return steps;
  };
}

/**
 * A lease from before a restore takes no new key (spec/LEASES.md step 15), and would fail the
 * transaction of a whole folder. The cluster's id is requested once, on a route that every token
 * for the source may use.
 */
function createLeaseCheck({ client, signal }: Mover): (step: Step) => Promise<boolean> {
  let clusterId: Promise<string | undefined> | undefined;
  return async ({ source: { key, lease }, outcome, destinationLease }) => {
    if (lease === undefined || lease === destinationLease || isSkipped(outcome)) return false;
    clusterId ??= client
      .raw(`/v1/kv?${queryOf({ prefix: key, keysOnly: "true", limit: "1", read: "local" })}`, {
        signal,
      })
      .then(clusterIdOf);
    return (await clusterId)?.startsWith(lease.slice(0, clusterDigits)) === false;
  };
}

/**
 * Tells for which keys the Consul gateway has a lock record. Their headers do not show a
 * lock-delay, or a lock whose value a native client has replaced (spec/CONSUL.md steps 4 and 13). A
 * token that may not read the records has only the headers to go by.
 */
export async function consulLocksOf(
  reader: Reader,
  names: readonly WireBytes[],
): Promise<(key: WireBytes) => boolean> {
  const records = fromWire(`${CONSUL_PREFIX}locks/`);
  const locked = new Set<string>();
  const permitted = await permittedPrefixes(reader);
  for (const name of names) {
    const record = concat([records, fromWire(name)]);
    if (
      record.length > keyBytesMax ||
      !permitted.some((prefix) => fromWire(prefix).every((byte, at) => byte === record[at]))
    )
      continue;
    try {
      for await (const { key } of entriesAt(reader, toWire(record)))
        locked.add(hexOf(fromWire(key).subarray(records.length)));
    } catch (error) {
      if (!(error instanceof NothingHappened && error.status === 403)) throw error;
    }
  }
  return (key) => locked.size > 0 && locked.has(hexOf(fromWire(key)));
}

/**
 * A read beyond the token's prefixes would be a denial in the audit log. If the server does not
 * name them, every read is tried.
 */
async function permittedPrefixes({ client, signal }: Reader): Promise<readonly WireBytes[]> {
  try {
    const session = jsonWith<{ permissions: { prefix: WireBytes }[] }>("permissions")(
      await client.raw("/console/session", { signal }),
    );
    return session?.permissions.map(({ prefix }) => prefix) ?? [""];
  } catch (error) {
    if (error instanceof NothingHappened) return [""];
    throw error;
  }
}

async function* entriesAt(
  { client, move, signal }: Reader,
  name: WireBytes,
): AsyncGenerator<KeyResponse> {
  if (move.isPrefix) return yield* client.listAll({ prefix: name, read: "linearizable", signal });
  const found = await client.get(name, { signal });
  if (found !== null) yield found;
}

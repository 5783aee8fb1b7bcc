/**
 * Estimates what fills Redis from systematic samples, because counters would slow every write, and
 * the ACL allows neither MEMORY USAGE nor ZLEXCOUNT. The strides grow with the range, so a small
 * range is read exactly, and a large one takes few commands.
 */

import type { Store } from "../../proposals/ports.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import type { InstanceId, Slot } from "../../protocol/types.ts";
import type { SampledContents } from "../database.ts";
import { ATTACHMENT_PREFIX, afterPrefix, recordName, SETS, stateName } from "../keys.ts";
import { infoNumber } from "./info.ts";
import { recordSizes, type Script, type Scripts } from "./scripts.ts";
import type { Sender } from "./sender.ts";

/**
 * The memory of a Redis string besides its name and its bytes, and the mean rounding of the
 * allocator.
 */
const KEY_BYTES = 56;
const ALLOCATION_FACTOR = 1.1;
/** The memory of a member of a large sorted set, besides its name. */
const MEMBER_BYTES = 100;
/** A record of the conflict index with one entry and a short name. */
const INDEX_RECORD_BYTES = 120;
const STREAM_ENTRY_BYTES = 12;
/** Redis walks over the members that it skips, and serves no client meanwhile. */
const NAME_STRIDE_MAX = 1_024;
/**
 * The stride in a column of the log, as a share of the distance from its executed prefix. It bounds
 * the error at the oldest record.
 */
const SLOT_STRIDE_SHARE = 1 / 16;
const SIZES_AT_ONCE = 64;

type Deps = {
  readonly sender: Pick<Sender, "call">;
  readonly scripts: Scripts;
  readonly store: Pick<Store, "read" | "openInstances">;
  readonly prefix: string;
  readonly db: number;
};
/** A name, and how many names it represents. */
type Sample = { readonly name: string; readonly weight: number };
type Total = { readonly count: number; readonly bytes: number };

export async function sampleContents(deps: Deps): Promise<SampledContents> {
  const { sender, scripts, prefix, db } = deps;
  // These are pipelined, so that no batch of this process runs between them.
  const [info, names, leaves, kept] = await Promise.all([
    sender.call(["INFO", "memory", "keyspace"]).then(String),
    run(deps, scripts.countNames).then(Number),
    run(deps, scripts.countLeaves).then(Number),
    sender.call(["GET", prefix + SETS.changesKept]).then((reply) => `${reply ?? "0 0"}`),
  ]);
  const instances = await sampleInstances(deps);
  const attachments = [
    ...(await sampleNames(deps, "large", ATTACHMENT_PREFIX)),
    ...(await sampleNames(deps, "leaves", ATTACHMENT_PREFIX)),
  ];
  const replicated = names - attachments.reduce((sum, { weight }) => sum + weight, 0);
  // The conflict index cannot be listed, but it has nearly all remaining keys.
  const keys = Number(new RegExp(`^db${db}:keys=(\\d+)`, "m").exec(info)?.[1] ?? 0);
  const indexRecords =
    instances.count === 0 ? 0 : Math.max(0, keys - replicated - leaves - instances.count);
  const [changes = 0, changesBytes = 0] = kept.split(" ").map(Number);
  return {
    log: instances.bytes + indexRecords * INDEX_RECORD_BYTES,
    changeStream: Math.max(0, ALLOCATION_FACTOR * (changesBytes + changes * STREAM_ENTRY_BYTES)),
    idempotency: await sampleIdempotency(deps),
    overhead: ["used_memory_startup", "mem_clients_normal", "used_memory_scripts"].reduce(
      (sum, field) => sum + infoNumber(info, field),
      0,
    ),
  };
}

async function sampleIdempotency(deps: Deps): Promise<number> {
  let bytes = 0;
  for (const set of ["large", "leaves"] as const) {
    const samples = await sampleNames(deps, set, stateName("idempotency", ""));
    const records = samples.map(({ name, weight }) => ({
      name: recordName("idempotency", name.slice(1)),
      weight,
    }));
    bytes += (await totalOf(deps, records)).bytes;
    for (const { name, weight } of samples)
      bytes += weight * (ALLOCATION_FACTOR * name.length + (set === "large" ? MEMBER_BYTES : 0));
  }
  return bytes;
}

async function sampleInstances(deps: Deps): Promise<Total> {
  const { store, sender, prefix } = deps;
  const samples: Sample[] = [];
  const add = (id: InstanceId, weight: number) =>
    samples.push({ name: recordName("instance", instanceName(id)), weight });
  const [progress] = await store.read("progress", [""]);
  // Pruning can be far behind the global floor, so the sample goes down to the first slot.
  for (const [owner, executed] of progress?.executed ?? [])
    for (let slot: number = executed; slot > 0; ) {
      const stride = Math.min(slot, 1 + Math.floor((executed - slot) * SLOT_STRIDE_SHARE));
      add(instanceId(owner, (slot - Math.floor(stride / 2)) as Slot), stride);
      slot -= stride;
    }
  const openCount = Number(await sender.call(["ZCARD", prefix + SETS.open]));
  const open = await store.openInstances(null, SIZES_AT_ONCE);
  for (const id of open) add(id, openCount / open.length);
  const { count, bytes } = await totalOf(deps, samples);
  return { count, bytes: bytes + openCount * MEMBER_BYTES };
}

/** Samples the names with this prefix in one part of the state index (names.lua). */
async function sampleNames(deps: Deps, set: "large" | "leaves", prefix: string): Promise<Sample[]> {
  const samples: Sample[] = [];
  let min: Buffer = Buffer.from(`[${prefix}`);
  for (let stride = 1; min.length > 0; stride = Math.min(2 * stride, NAME_STRIDE_MAX)) {
    const reply = await run(
      deps,
      deps.scripts.sampleNames,
      set,
      prefix,
      afterPrefix(prefix) as string,
      min,
      stride,
    );
    const [next, ...found] = reply as [Buffer, ...[Buffer, number][]];
    for (const [name, weight] of found) samples.push({ name: name.toString("latin1"), weight });
    min = next;
  }
  return samples;
}

/** The number and the memory of the records that these samples represent. */
async function totalOf(deps: Deps, samples: readonly Sample[]): Promise<Total> {
  const total = { count: 0, bytes: 0 };
  for (let at = 0; at < samples.length; at += SIZES_AT_ONCE) {
    const some = samples.slice(at, at + SIZES_AT_ONCE);
    const keys = some.map(({ name }) => Buffer.from(deps.prefix + name, "latin1"));
    const sizes = (await run(deps, { source: recordSizes, keys })) as number[];
    for (const [i, { name, weight }] of some.entries()) {
      const size = sizes[i] ?? 0;
      if (size === 0) continue;
      total.count += weight;
      total.bytes += weight * (KEY_BYTES + ALLOCATION_FACTOR * (name.length + size));
    }
  }
  return total;
}

function run(
  { sender }: Deps,
  { source, keys }: Script,
  ...args: readonly (string | number | Buffer)[]
): Promise<unknown> {
  return sender.call(["EVAL", source, keys.length, ...keys, ...args]);
}

/**
 * The arguments and the reply of compare-and-write.lua, which describes their layout. A batch is
 * one flat list of values (values.ts). Each list within it is already in the form in which a Redis
 * command takes it.
 */
import { assert } from "../../protocol/assert.ts";
import {
  BATCHES_REMEMBERED,
  type Batch,
  type BatchOutcome,
  type BatchTransaction,
  type Listed,
  writesAnything,
} from "../backend.ts";
import type { Argument } from "./command.ts";
import { type Check, type Group, groupsOf } from "./groups.ts";
import {
  argumentsOf,
  createWriter,
  type Writer,
  writeBoolean,
  writeBytes,
  writeNumber,
  writeString,
} from "./values.ts";

/**
 * The checks of each transaction, as they were packed. The script reports positions in these lists.
 */
export type CheckOrder = readonly (readonly Check[])[];
export type PackOptions = {
  /** Prepended to every record name. */
  readonly prefix: string;
  /** Whether the batch may have reached Redis before. */
  readonly wasSent: boolean;
  readonly argumentBytesMax: number;
};

const digest = new DataView(new ArrayBuffer(16));

/** The arguments must be copied before the next call. */
export function packBatch(
  batch: Batch,
  { prefix, wasSent, argumentBytesMax }: PackOptions,
): { args: Argument[]; order: CheckOrder } {
  const { number, transactions } = batch;
  const writer = createWriter(argumentBytesMax);
  writeString(writer, `${number}`);
  writeString(writer, `${number % BATCHES_REMEMBERED}`);
  writeBoolean(writer, wasSent);
  writeBoolean(writer, writesAnything(batch));
  // One value serves for both, so that batches without a trim need none for it.
  const isStateChanged = transactions.some(changesState);
  if (isStateChanged && batch.expiredUpTo !== undefined)
    writeString(writer, `0-${batch.expiredUpTo}`);
  else writeBoolean(writer, isStateChanged);
  if (batch.changesBytesMax === undefined) writeBoolean(writer, false);
  else writeNumber(writer, batch.changesBytesMax);
  const missed = missedBy(transactions);
  packEnds(writer, [missed.length]);
  for (const { member } of missed) writeString(writer, member);
  const order: (readonly Check[])[] = [];
  for (const group of groupsOf(transactions)) {
    const checks = packGroup(writer, group, prefix);
    const isAlone = group.transactions.length === 1;
    for (const transaction of group.transactions) {
      packTransaction(
        writer,
        transaction,
        isAlone ? null : positionsOf(transaction.checks, checks),
        prefix,
      );
      order.push(isAlone ? checks : transaction.checks);
    }
  }
  return { args: argumentsOf(writer), order };
}

function missedBy(transactions: readonly BatchTransaction[]): Listed[] {
  const all: Listed[] = [];
  for (const { missed = [] } of transactions) for (const record of missed) all.push(record);
  return all.sort(byMember);
}

/** The order that find-lost.lua needs. */
export function byMember(a: Listed, b: Listed): number {
  return a.member < b.member ? -1 : Number(a.member !== b.member);
}

function changesState({ appends, digestDelta }: BatchTransaction): boolean {
  return appends.length > 0 || digestDelta !== 0n;
}

/**
 * Writes the checks and the puts of all its transactions.
 * @returns the checks in their packed order
 */
function packGroup(
  writer: Writer,
  { transactions, small, large, absent }: Group,
  prefix: string,
): Check[] {
  const checks = small.concat(large, absent);
  const tags = small.length + large.length;
  let putCount = 0;
  for (const { puts } of transactions) putCount += puts.length;
  writeNumber(writer, transactions.length);
  writeBoolean(writer, transactions[0]?.claims === true);
  packEnds(writer, [small.length, large.length, absent.length, tags, 2 * putCount]);
  for (const { name } of checks) writeString(writer, name, prefix);
  for (let i = 0; i < tags; i++) writeString(writer, checks[i]?.tag ?? "");
  for (const { puts } of transactions) {
    for (const { name, bytes } of puts) {
      writeString(writer, name, prefix);
      writeBytes(writer, bytes);
    }
  }
  return checks;
}

/**
 * A binary string, which costs Redis less to decode than a list. The script reads it only after a
 * check has failed.
 */
function positionsOf(own: readonly Check[], all: readonly Check[]): string {
  return String.fromCharCode(
    ...own.map((check) => all.findIndex(({ name }) => name === check.name)),
  );
}

/** @param positions of its checks among those of its group; null if it is alone */
function packTransaction(
  writer: Writer,
  transaction: BatchTransaction,
  positions: string | null,
  prefix: string,
): void {
  const { puts, open, state, appends, digestDelta } = transaction;
  const removals = removalLengths(transaction);
  const removalValues = removals.reduce((sum, length) => sum + length, 0);
  const deltaParts = digestDelta === 0n ? 0 : 4;
  if (positions === null) writeBoolean(writer, false);
  else writeString(writer, positions);
  writeNumber(writer, 2 * puts.length);
  const removalsLength = removalValues === 0 ? 0 : removals.length + removalValues;
  packEnds(writer, [
    2 * open.adds.length,
    2 * state.adds.length,
    removalsLength,
    appends.length,
    deltaParts,
  ]);
  packAdds(writer, open.adds);
  packAdds(writer, state.adds);
  if (removalValues > 0) packRemovals(writer, transaction, prefix);
  for (const entry of appends) writeBytes(writer, entry);
  if (deltaParts === 0) return;
  digest.setBigUint64(0, digestDelta >> 64n);
  digest.setBigUint64(8, digestDelta);
  for (let at = 0; at < 16; at += 4) writeNumber(writer, digest.getUint32(at));
}

function removalLengths({ drops, open, state, tombstones }: BatchTransaction): number[] {
  return [
    drops.length,
    open.drops.length,
    2 * open.upTo.length,
    tombstones?.adds.length ?? 0,
    tombstones?.drops.length ?? 0,
    state.drops.length,
  ];
}

function packRemovals(writer: Writer, transaction: BatchTransaction, prefix: string): void {
  const { drops, open, state, tombstones } = transaction;
  packEnds(writer, removalLengths(transaction));
  for (const name of drops) writeString(writer, name, prefix);
  for (const member of open.drops) writeString(writer, member);
  for (const { from, to } of open.upTo) {
    writeString(writer, from, "[");
    writeString(writer, to, "[");
  }
  if (tombstones !== undefined)
    for (const member of tombstones.adds.concat(tombstones.drops)) writeString(writer, member);
  for (const member of state.drops) writeString(writer, member);
}

/** Writes the position after each of the lists that follow, counted from 1. */
function packEnds(writer: Writer, lengths: readonly number[]): void {
  let position = writer.count + lengths.length + 1;
  for (const length of lengths) {
    position += length;
    writeNumber(writer, position);
  }
}

/** The arguments of ZADD, with the score 0 before each member. */
function packAdds(writer: Writer, members: readonly string[]): void {
  for (const member of members) {
    writeString(writer, "0");
    writeString(writer, member);
  }
}

/**
 * Parses the script's reply, `COUNTER|FAILED;FAILED;..[|LOST,..]`, and maps its positions back to
 * those in each transaction.
 */
export function parseOutcome(
  reply: string,
  { transactions }: Batch,
  order: CheckOrder,
): BatchOutcome {
  const separator = reply.indexOf("|");
  const counter = Number(reply.slice(0, separator));
  assert(
    separator > 0 && Number.isSafeInteger(counter),
    `not a reply of the script: ${reply.slice(0, 100)}`,
  );
  // Only the semicolons follow if every transaction was applied.
  if (reply.length === separator + transactions.length)
    return { counter, failed: transactions.map(() => []) };
  const [failures = "", lost] = reply.slice(separator + 1).split("|");
  const lists = failures.split(";");
  assert(
    lists.length === transactions.length,
    `not the reply to ${transactions.length} transactions: ${reply.slice(0, 100)}`,
  );
  const failed = transactions.map(({ checks }, i) => {
    if (lists[i] === "") return [];
    const stale = new Set(
      (lists[i] as string).split(",").map((position) => order[i]?.[Number(position)]),
    );
    // The position after the last check stands for a claim.
    return stale.has(undefined)
      ? [checks.length]
      : checks.flatMap((check, position) => (stale.has(check) ? [position] : []));
  });
  if (lost === undefined) return { counter, failed };
  const missed = missedBy(transactions);
  return {
    counter,
    failed,
    lost: lost.split(",").flatMap((position) => missed[Number(position)]?.name ?? []),
  };
}

/**
 * The arguments and the reply of compare-and-write.lua. A batch is one flat list of values (values.ts): a header, and for each transaction
 * a header with the positions of its lists, and then these lists. Each list is already in the form in which a Redis command takes it.
 */
import { assert } from "../../../protocol/assert.ts";
import { BATCHES_REMEMBERED, type Batch, type BatchOutcome, type BatchTransaction, transactionWrites, writesAnything } from "../backend.ts";
import { recordName } from "../keys.ts";
import type { Argument } from "./command.ts";
import { argumentsOf, createWriter, type Writer, writeBoolean, writeBytes, writeNumber, writeString } from "./values.ts";

type Check = BatchTransaction["checks"][number];
/** The checks of each transaction, as they were packed. The script reports positions in these lists. */
export type CheckOrder = readonly (readonly Check[])[];
export type PackOptions = {
  /** Prepended to every record name. */
  readonly prefix: string;
  /** Whether the batch may have reached Redis before. */
  readonly wasSent: boolean;
  readonly argumentBytesMax: number;
};

/** The checks of a transaction, by how the script verifies them. They are packed in this order. */
type CheckGroups = {
  /** An earlier transaction of the batch has the same check, and none has written the record since. Skipped unless one has failed. */
  readonly repeated: readonly Check[];
  /** One GETRANGE each, which reads only the tag. */
  readonly compared: readonly Check[];
  /** Records of the conflict index, which are small. One MGET reads them all. */
  readonly indexes: readonly Check[];
  /** One EXISTS for all. */
  readonly absent: readonly Check[];
};

const HEADER_VALUES = 21;
const INDEX_PREFIX = recordName("index", "");
/** With fewer records, MGET costs more than a GETRANGE for each. */
const MGET_RECORDS_MIN = 4;
const digest = new DataView(new ArrayBuffer(16));

/** The arguments must be copied before the next call. */
export function packBatch(batch: Batch, { prefix, wasSent, argumentBytesMax }: PackOptions): { args: Argument[]; order: CheckOrder } {
  const { number, transactions } = batch;
  const writer = createWriter(argumentBytesMax);
  writeString(writer, `${number}`);
  writeString(writer, `${number % BATCHES_REMEMBERED}`);
  writeBoolean(writer, wasSent);
  writeBoolean(writer, writesAnything(batch));
  writeBoolean(writer, transactions.some(changesState));
  writeNumber(writer, transactions.length);
  /** The tags that records have at this point of the batch, if all transactions so far are applied. */
  const verified = new Map<string, string>();
  const order: Check[][] = [];
  for (const transaction of transactions) {
    const groups = groupChecks(transaction, verified);
    order.push(packTransaction(writer, transaction, groups, prefix));
    if (order.length === transactions.length) break;
    for (const { name, tag } of groups.compared) if (tag !== null) verified.set(name, tag);
    for (const { name } of transaction.puts) verified.delete(name);
    for (const name of transaction.drops) verified.delete(name);
  }
  return { args: argumentsOf(writer), order };
}

function changesState({ appends, digestDelta }: BatchTransaction): boolean {
  return appends.length > 0 || digestDelta !== 0n;
}

function groupChecks({ checks, claims }: BatchTransaction, verified: ReadonlyMap<string, string>): CheckGroups {
  // The record of the first failed check is claimed, so the order matters here.
  if (claims) return { repeated: [], compared: checks, indexes: [], absent: [] };
  const groups: Record<keyof CheckGroups, Check[]> = { repeated: [], compared: [], indexes: [], absent: [] };
  for (const check of checks) {
    if (check.tag === null) groups.absent.push(check);
    else if (check.name.startsWith(INDEX_PREFIX)) groups.indexes.push(check);
    else if (verified.get(check.name) === check.tag) groups.repeated.push(check);
    else groups.compared.push(check);
  }
  if (groups.indexes.length > 0 && groups.indexes.length < MGET_RECORDS_MIN) groups.compared.push(...groups.indexes.splice(0));
  return groups;
}

/** @returns the checks in their packed order */
function packTransaction(writer: Writer, transaction: BatchTransaction, groups: CheckGroups, prefix: string): Check[] {
  const { puts, drops, open, state, tombstones, appends } = transaction;
  const { repeated, compared, indexes, absent } = groups;
  const checks = repeated.concat(compared, indexes, absent);
  const tags = checks.length - absent.length;
  const lengths = [
    repeated.length,
    compared.length,
    indexes.length,
    absent.length,
    tags,
    2 * puts.length,
    drops.length,
    2 * open.adds.length,
    open.drops.length,
    2 * open.upTo.length,
    2 * state.adds.length,
    state.drops.length,
    tombstones?.adds.length ?? 0,
    tombstones?.drops.length ?? 0,
    appends.length,
  ];
  packHeader(writer, transaction, lengths);
  for (const { name } of checks) writeString(writer, name, prefix);
  for (let i = 0; i < tags; i++) writeString(writer, checks[i]?.tag ?? "");
  for (const { name, bytes } of puts) {
    writeString(writer, name, prefix);
    writeBytes(writer, bytes);
  }
  for (const name of drops) writeString(writer, name, prefix);
  packMembership(writer, open);
  for (const { from, to } of open.upTo) {
    writeString(writer, from, "[");
    writeString(writer, to, "[");
  }
  packMembership(writer, state);
  if (tombstones !== undefined) for (const member of tombstones.adds.concat(tombstones.drops)) writeString(writer, member);
  for (const entry of appends) writeBytes(writer, entry);
  return checks;
}

/** The position after each list, counted from 1; whether it writes and claims; and its change of the digest in four parts. */
function packHeader(writer: Writer, transaction: BatchTransaction, lengths: readonly number[]): void {
  let position = writer.count + HEADER_VALUES + 1;
  for (const length of lengths) {
    position += length;
    writeNumber(writer, position);
  }
  writeBoolean(writer, transactionWrites(transaction));
  writeBoolean(writer, transaction.claims);
  digest.setBigUint64(0, transaction.digestDelta >> 64n);
  digest.setBigUint64(8, transaction.digestDelta);
  for (let at = 0; at < 16; at += 4) writeNumber(writer, digest.getUint32(at));
}

/** The arguments of ZADD, with the score 0 before each member, and those of ZREM. */
function packMembership(writer: Writer, { adds, drops }: BatchTransaction["state"]): void {
  for (const member of adds) {
    writeString(writer, "0");
    writeString(writer, member);
  }
  for (const member of drops) writeString(writer, member);
}

/** Parses the script's reply, `COUNTER|FAILED;FAILED;..`, and maps its positions back to those in each transaction. */
export function parseOutcome(reply: string, { transactions }: Batch, order: CheckOrder): BatchOutcome {
  const separator = reply.indexOf("|");
  const counter = Number(reply.slice(0, separator));
  assert(separator > 0 && Number.isSafeInteger(counter), `not a reply of the script: ${reply.slice(0, 100)}`);
  // Only the semicolons follow if every transaction was applied.
  if (reply.length === separator + transactions.length) return { counter, failed: transactions.map(() => []) };
  const lists = reply.slice(separator + 1).split(";");
  assert(lists.length === transactions.length, `not the reply to ${transactions.length} transactions: ${reply.slice(0, 100)}`);
  const failed = transactions.map(({ checks }, i) => {
    if (lists[i] === "") return [];
    const stale = new Set((lists[i] as string).split(",").map((position) => order[i]?.[Number(position)]));
    // The position after the last check stands for a claim.
    return stale.has(undefined) ? [checks.length] : checks.flatMap((check, position) => (stale.has(check) ? [position] : []));
  });
  return { counter, failed };
}

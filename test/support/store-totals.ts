/** Compares the stores of a cluster's datacenters directly, without the servers. */
import assert from "node:assert/strict";
import { inspect } from "node:util";
import {
  addHash,
  type DigestSum,
  digestOfSum,
  hashOfLease,
  hashOfState,
} from "../../proposals/core/digest.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { KeyState, LeaseState } from "../../protocol/types.ts";
import { parseStateName, recordName, SETS } from "../../store/keys.ts";
import { isPostgresUrl, parsePostgresUrl } from "../../store/postgres/url.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { createRedis } from "../../store/redis/connection.ts";
import { parseRedisUrl } from "../../store/redis/url.ts";
import { eventually, hangTimeoutMs } from "./wait.ts";

/**
 * What the table `head` keeps. Commits only add to these totals, so nothing else would notice a
 * wrong sum or a lost row.
 */
type Totals = { digest: bigint; records: number; tombstones: number; tombstoneKeyBytes: number };

/**
 * Waits until all stores have the same digest, and the totals that each PostgreSQL store keeps
 * equal those of its rows. They may differ while writes are in flight or leases expire.
 * @throws Error with the last difference
 */
export async function untilStoresAgree(urls: readonly string[]): Promise<void> {
  const check = async () => {
    const digests = await Promise.all(
      urls.map((url) => (isPostgresUrl(url) ? postgresDigest(url) : redisDigest(url))),
    );
    assert.equal(
      new Set(digests).size,
      1,
      `the digests are ${digests.map((digest) => digest.toString(16)).join(", ")}`,
    );
    return true;
  };
  await eventually("the stores agree", hangTimeoutMs, check, 250);
}

/** @throws Error if the totals differ from those of the rows */
async function postgresDigest(url: string): Promise<bigint> {
  // Imported on demand, because it loads the PostgreSQL driver.
  const { query } = (await import("../../store/postgres/inspect.ts")).inspectPostgres(
    url,
    hangTimeoutMs,
  );
  const { schema } = parsePostgresUrl(url);
  const [head = []] = await query(
    `SELECT digest::text, records, tombstones, tombstone_key_bytes FROM ${schema}.head`,
  );
  const [records = 0, tombstones = 0, tombstoneKeyBytes = 0] = head.slice(1).map(Number);
  const kept: Totals = {
    digest: BigInt(head[0] as string),
    records,
    tombstones,
    tombstoneKeyBytes,
  };
  const counted = totalsOf(
    (await query(`SELECT name, tag || body, tombstone FROM ${schema}.data`)) as Row[],
  );
  assert.deepEqual(
    kept,
    counted,
    `PostgreSQL keeps the totals ${inspect(kept)}, but its rows have ${inspect(counted)}`,
  );
  return kept.digest;
}

type Row = [name: Buffer, bytes: Buffer, isTombstone: boolean];

function totalsOf(rows: readonly Row[]): Totals {
  const codec = createChecksumCodec({ limits: defaultLimits, formats: defaultFormats });
  const totals = { records: 0, tombstones: 0, tombstoneKeyBytes: 0 };
  const sum: DigestSum = [0, 0, 0, 0];
  for (const [name, bytes, isMarked] of rows) {
    const ref = parseStateName(name.toString("latin1"));
    totals.records++;
    // The attachment of a key to a lease has no record.
    if (ref === null) continue;
    const { kind, id } = ref;
    const { record } = codec.decode({ kind, name: recordName(kind, id) }, bytes);
    if (kind === "lease") addHash(sum, hashOfLease(id, record as LeaseState), 1);
    if (kind === "value") addHash(sum, hashOfState(id, record as KeyState), 1);
    const isTombstone = kind === "value" && (record as KeyState).value === null;
    assert.equal(isMarked, isTombstone, `the column tombstone of ${name} is ${isMarked}`);
    if (!isTombstone) continue;
    totals.tombstones++;
    totals.tombstoneKeyBytes += id.length;
  }
  return { digest: digestOfSum(sum), ...totals };
}

async function redisDigest(url: string): Promise<bigint> {
  const redis = createRedis({
    ...parseRedisUrl(url),
    enableReadyCheck: false,
    retryStrategy: () => null,
    disableClientInfo: true,
  });
  // The command fails with the same error.
  redis.on("error", () => undefined);
  try {
    return BigInt(`0x0${(await redis.getBuffer(SETS.digest))?.toString("hex") ?? ""}`);
  } finally {
    redis.disconnect();
  }
}

/**
 * Consul's indexes, from versions (spec/CONSUL.md steps 5 and 6). They are the same in every
 * datacenter.
 */
import { createHash } from "node:crypto";
import {
  addSummaries,
  EMPTY_SUMMARY,
  SUM_MODULUS,
  type Summary,
  summaryOfKey,
} from "../../server/collect/summary.ts";
import type { Stored } from "./records.ts";

const HASH_RANGE = 1e4;
/**
 * Every prefix index is below this, so a client that skips entries older than its last list skips
 * none.
 */
const KEY_INDEX_MIN = (SUM_MODULUS + 1) * HASH_RANGE;

/**
 * The token base grows with each restore, so an index from before a restore matches no key after
 * it.
 */
export function keyIndex(tokenBase: number, version: number): number {
  return KEY_INDEX_MIN + tokenBase + version;
}

/** @param summary must include the tombstones, or a delete would lower the index */
export function prefixIndex(tokenBase: number, prefix: string, summary: Summary): number {
  return (
    (summary.sum + 1) * HASH_RANGE +
    (hashOf(`${tokenBase} ${summary.hash} ${prefix}`, []) % HASH_RANGE)
  );
}

/** As a server computes it for the same keys and tombstones. */
export function summaryOf(records: readonly Stored[]): Summary {
  return records
    .map(({ key, version }) => summaryOfKey(Buffer.from(key).toString("latin1"), version))
    .reduce(addSummaries, EMPTY_SUMMARY);
}

/**
 * It changes with the sessions, but does not grow: that would need the tombstone of every session
 * that ever ended.
 */
export function sessionsIndex(entries: readonly Stored[]): number {
  return 1 + (hashOf("", entries) % (KEY_INDEX_MIN - 1));
}

function hashOf(seed: string, entries: readonly Stored[]): number {
  const hash = createHash("sha256").update(seed);
  for (const { key, version } of entries) hash.update(`\n${version} ${key.length} ${key}`);
  return hash.digest().readUIntBE(0, 6);
}

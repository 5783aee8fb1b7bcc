/**
 * The summary of a set of keys and tombstones (spec/CONSUL.md step 6). Those of disjoint sets add
 * up, in any order.
 */
import { hash } from "node:crypto";

export const SUM_MODULUS = 999_999_999;
const HASH_DIGITS = 12;
const HASH_MODULUS = 16 ** HASH_DIGITS;

/** `sum` adds the versions, and `hash` the hashes of the keys with their versions. */
export type Summary = { readonly sum: number; readonly hash: number };
export const EMPTY_SUMMARY: Summary = { sum: 0, hash: 0 };

/** @param key one character per byte */
export function summaryOfKey(key: string, version: number): Summary {
  return {
    sum: version % SUM_MODULUS,
    hash: Number.parseInt(hash("sha256", `${version} ${key}`).slice(0, HASH_DIGITS), 16),
  };
}

export function addSummaries(a: Summary, b: Summary): Summary {
  return {
    sum: addModulo(a.sum, b.sum, SUM_MODULUS),
    hash: addModulo(a.hash, b.hash, HASH_MODULUS),
  };
}

export function isSameSummary(a: Summary, b: Summary): boolean {
  return a.sum === b.sum && a.hash === b.hash;
}

function addModulo(a: number, b: number, modulus: number): number {
  return a + b < modulus ? a + b : a + b - modulus;
}

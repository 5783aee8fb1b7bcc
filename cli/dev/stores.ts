/**
 * The kinds of database that a datacenter of a local cluster can have, and the option `--store`.
 */
import { UsageError } from "../exit.ts";

export const storeTitles = { redis: "Redis", postgres: "PostgreSQL" } as const;
export type StoreKind = keyof typeof storeTitles;

export function isStoreKind(value: unknown): value is StoreKind {
  return typeof value === "string" && Object.hasOwn(storeTitles, value);
}

/** @throws UsageError, which does not repeat the text: it may be a URL with a password */
export function parseStore(text: string): StoreKind {
  if (isStoreKind(text)) return text;
  const hint = text.includes("://") ? ", not a URL: a local cluster runs its own databases" : "";
  throw new UsageError(`--store must be redis or postgres${hint}`);
}

/**
 * @param stores by datacenter, in order. The last one also applies to all later datacenters, and
 *   the default is Redis
 */
export function storeOf(stores: readonly StoreKind[] | undefined, number: number): StoreKind {
  return stores?.[number - 1] ?? stores?.at(-1) ?? "redis";
}

/** The stores of the first `count` datacenters. */
export function storesOf(stores: readonly StoreKind[] | undefined, count: number): StoreKind[] {
  return Array.from({ length: count }, (_, index) => storeOf(stores, index + 1));
}

/** The shortest value of `--store` that selects these. */
export function storesText(stores: readonly StoreKind[]): string {
  return new Set(stores).size === 1 ? `${stores[0]}` : stores.join(",");
}

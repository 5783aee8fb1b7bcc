/** The limits of the gateway. */

/** As in Consul. It also applies to the values of a transaction together. */
export const VALUE_BYTES_MAX = 512 * 1024;
/** With the prefix of its lock record, a key must fit Epoxy's limit. */
export const KEY_BYTES_MAX = 1_000;
/**
 * As in Consul. Each operation needs up to three commands and four checks of an Epoxy transaction,
 * and a busy key one command more.
 */
export const OPERATIONS_MAX = 128;
/** The values that one transaction returns. */
export const RESULTS_BYTES_MAX = 8 * 2 ** 20;
/** The keys and values of one prefix read. */
export const LIST_BYTES_MAX = 64 * 2 ** 20;
/** The data that all requests are loading or sending. */
export const BUFFERED_BYTES_MAX = 256 * 2 ** 20;
/**
 * Requests in flight, apart from blocked queries and renewals. Each write may hold a body of a
 * megabyte.
 */
export const IN_FLIGHT_MAX = { reads: 16_384, writes: 1_024 };

/** The limits that an operator can change. `sessions` counts those of the whole cluster. */
export type Capacity = { readonly blockedQueries: number; readonly sessions: number };
export const DEFAULT_CAPACITY: Capacity = { blockedQueries: 10_000, sessions: 10_000 };

/** Splits the items into pages that each fit into one transaction. */
export function* splitIntoPages<T>(items: readonly T[]): Generator<T[]> {
  for (let at = 0; at < items.length; at += OPERATIONS_MAX)
    yield items.slice(at, at + OPERATIONS_MAX);
}

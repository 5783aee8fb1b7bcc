/** The reads of a move and of an import, for the commands and the console. */

import type { Client } from "../../epoxy-client/src/client.ts";
import type { Bytes, WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { KeyResponse } from "../../epoxy-client/src/core/types.ts";

type Destination = {
  readonly prefix: Bytes;
  readonly keyCount: number;
  /** Default: linearizable. */
  readonly read?: "linearizable" | "local";
  readonly signal?: AbortSignal | undefined;
};

/** Fewer keys are read about as fast as the prefix is listed. */
const manyKeys = 256;
const listTimeoutMs = 2_000;

/**
 * Returns a function that reads keys. Reading each key costs more than writing it in a
 * batch, so one list replaces all reads if the prefix is empty. That list may fail, for example
 * because the token covers only a part of the prefix. With `isRetry`, each key is read.
 */
export function createImportReader(
  client: Pick<Client, "get" | "list">,
  { prefix, keyCount, read = "linearizable", signal }: Destination,
): (keys: readonly WireBytes[], isRetry?: boolean) => Promise<(KeyResponse | null)[]> {
  let isEmpty = keyCount < manyKeys ? Promise.resolve(false) : undefined;
  return async (keys, isRetry = false) => {
    isEmpty ??= client.list({ prefix, limit: 1, read, timeoutMs: listTimeoutMs, signal }).then(
      ({ entries, cursor }) => entries.length === 0 && cursor === null,
      () => false,
    );
    return !isRetry && (await isEmpty)
      ? keys.map(() => null)
      : Promise.all(keys.map((key) => client.get(key, { read, signal })));
  };
}

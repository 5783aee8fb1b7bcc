/** The reads of a move and of an import, for the commands and the console. */

import type { Client } from "../../epoxy-client/src/client.ts";
import {
  type Bytes,
  fromWire,
  lengthOf,
  toWire,
  type WireBytes,
} from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { KeyResponse } from "../../epoxy-client/src/core/types.ts";
import { fixedLimits } from "../../protocol/limits.ts";

type Destination = {
  /** All keys begin with it. The longer it is, the more likely it is empty. */
  readonly prefix: Bytes | WireBytes | undefined;
  readonly keyCount: number;
  /** Default: linearizable. */
  readonly read?: "linearizable" | "local";
  readonly signal?: AbortSignal | undefined;
};

/** Fewer keys are read about as fast as the prefix is listed. */
const manyKeys = 256;
const listTimeoutMs = 2_000;
/** After a read of more characters than this, the next one would probably not fit a response. */
const largeChars = 1024 * 1024;

/**
 * Returns a function that reads up to 512 keys. One list replaces all reads if the prefix is empty.
 * That list may fail, for example because the token covers only a part of the prefix. With
 * `isRetry`, the keys are read in any case.
 */
export function createImportReader(
  client: Pick<Client, "get" | "getMany" | "list">,
  { prefix, keyCount, read = "linearizable", signal }: Destination,
): (keys: readonly WireBytes[], isRetry?: boolean) => Promise<(KeyResponse | null)[]> {
  let isEmpty = keyCount < manyKeys ? Promise.resolve(false) : undefined;
  let areLarge = false;
  const readEach = (keys: readonly WireBytes[]) =>
    Promise.all(keys.map((key) => client.get(key, { read, signal })));
  const readPart = (keys: readonly WireBytes[]) =>
    client.getMany(keys, { read, signal }).catch((error: unknown) => {
      if (error instanceof NothingHappened && error.status === 413) return readEach(keys);
      throw error;
    });
  const readTogether = async (keys: readonly WireBytes[]) => {
    // A request takes a round trip to the voters for each part of this size, so the parts are sent
    // concurrently.
    const size = read === "local" ? keys.length : fixedLimits.readKeysMax;
    const parts: (readonly WireBytes[])[] = [];
    for (let at = 0; at < keys.length; at += size) parts.push(keys.slice(at, at + size));
    return (await Promise.all(parts.map(readPart))).flat();
  };
  return async (keys, isRetry = false) => {
    isEmpty ??= client.list({ prefix, limit: 1, read, timeoutMs: listTimeoutMs, signal }).then(
      ({ entries, cursor }) => entries.length === 0 && cursor === null,
      () => false,
    );
    if (!isRetry && (await isEmpty)) return keys.map(() => null);
    // Concurrent reads of single keys are multiplexed.
    const found = await (areLarge || keys.length === 1 ? readEach : readTogether)(keys);
    areLarge = found.reduce((sum, entry) => sum + lengthOf(entry?.value), 0) > largeChars;
    return found;
  };
}

/** The longest common prefix of a key and the keys before it. @param prefix undefined at first */
export function commonPrefix(prefix: WireBytes | undefined, key: WireBytes): WireBytes {
  if (prefix === undefined) return key;
  if (typeof prefix === "string" && typeof key === "string" && key.startsWith(prefix))
    return prefix;
  const [one, other] = [fromWire(prefix), fromWire(key)];
  const end = one.findIndex((byte, at) => byte !== other[at]);
  return end < 0 ? prefix : toWire(one.subarray(0, end));
}

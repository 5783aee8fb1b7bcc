/**
 * The read and the conditional write of a rollback, and of every edit and restore in the console.
 */
import type { WireBytes } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import type { ReadMode } from "../core/types.ts";
import type { CallOptions, createCommands, WriteOptions } from "../kv/commands.ts";
import type { createKeys } from "../kv/keys.ts";
import { writeHeld } from "./write-held.ts";

export type KeyState = {
  readonly value: WireBytes | null;
  readonly version: number;
  readonly lease?: string | undefined;
};
export type KeyWriter = Omit<ReturnType<typeof createKeys>, "readKey"> &
  Pick<ReturnType<typeof createCommands>, "propose">;

/** @throws RequestError */
export async function readState(
  client: KeyWriter,
  key: WireBytes,
  options: CallOptions & { readonly read: ReadMode },
): Promise<KeyState> {
  try {
    return (await client.get(key, { ...options, mustExist: true })) as KeyState;
  } catch (error) {
    // Only the error has the version of an absent key.
    const version =
      error instanceof NothingHappened && error.code === "notFound"
        ? error.details["version"]
        : undefined;
    if (typeof version !== "number") throw error;
    return { value: null, version };
  }
}

/**
 * Writes the value with the lease of `base`, or deletes the key for null, if the key still has the
 * version of `base`. Version 0 matches any absent key.
 *
 * @throws NothingHappened `preconditionFailed` or `leaseNotFound` for a conflict, and any other
 *   RequestError
 */
export async function replace(
  client: KeyWriter,
  key: WireBytes,
  { version, lease }: KeyState,
  value: WireBytes | null,
  options: WriteOptions,
): Promise<KeyState> {
  const conditional = { ...options, ifVersion: version === 0 ? null : version };
  if (value === null) return { value, version: (await client.delete(key, conditional)).version };
  const held =
    version > 0 &&
    lease === undefined &&
    (await writeHeld(client, { key, value, version, ...options }));
  return (
    held || {
      value,
      lease,
      version: (await client.put(key, value, { ...conditional, lease })).version,
    }
  );
}

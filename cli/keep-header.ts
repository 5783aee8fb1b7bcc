/** `--keep-consul-header`: replaces a value, but not its Consul flags or the holder of its lock. */
import type { Client, WireBytes } from "../epoxy-client/src/client.ts";
import { toWire } from "../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../epoxy-client/src/core/errors.ts";
import type { TxnJson } from "../epoxy-client/src/core/types.ts";
import { flagsOf, withHeader, withoutHeader } from "../epoxy-client/src/history/consul-header.ts";
import { consulValueOf } from "../lib/input/consul-entries.ts";
import { encodeConsulValue, SESSIONS } from "../lib/input/consul-value.ts";
import { CommandError } from "./exit.ts";

/** A value to write, and the check that its transaction needs if a session holds the key. */
type HeldValue = { readonly value: WireBytes; readonly holderCheck?: TxnJson["checks"][number] };

/** A value with a header of its own, as in an export, brings its flags. */
export function keepingHeader(value: WireBytes, stored: WireBytes | null): WireBytes {
  if (consulValueOf(stored) === null) return value;
  const flags = flagsOf(consulValueOf(value) === null ? stored : value);
  return withHeader(withoutHeader(value), flags, stored);
}

/**
 * The reaper may delete a key whose header names a session that has ended, even if the key was
 * written after that end. So a value names its holder only on the condition that the session still
 * exists (spec/CONSUL.md step 12a). The returned function reads each session once.
 */
export function createHolderCheck(
  client: Pick<Client, "get">,
): (value: WireBytes) => Promise<HeldValue> {
  const exists = new Map<string, boolean>();
  return async (value) => {
    const header = consulValueOf(value);
    if (header?.session == null) return { value };
    const key = SESSIONS + header.session;
    if (!exists.has(key)) exists.set(key, (await client.get(key).catch(explain)) !== null);
    return exists.get(key) === true
      ? { value, holderCheck: { key, expectNoneOf: [null] } }
      : { value: toWire(encodeConsulValue({ ...header, session: null })) };
  };
}

function explain(error: unknown): never {
  if (!(error instanceof NothingHappened && error.code === "forbidden")) throw error;
  throw new CommandError(
    `a Consul session has locked the key, and the token may not check that it still exists, so nothing was written. Use a token that may read ${SESSIONS}`,
  );
}

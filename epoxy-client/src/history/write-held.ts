/**
 * Writes a value whose header names a Consul session, so that a session that has ended cannot
 * delete it (spec/CONSUL.md step 12a).
 */

import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { CONSUL_PREFIX, encodeConsulValue } from "../../../lib/input/consul-value.ts";
import { toWire, type WireBytes } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import type { Expect, TxnJson } from "../core/types.ts";
import { type createCommands, notApplied, type WriteOptions } from "../kv/commands.ts";

type Written = { readonly value: WireBytes; readonly version: number };
type Edit = Written & WriteOptions & { readonly key: WireBytes };

/**
 * Replaces the key's `version`. The value keeps its holder only if that session exists at the
 * commit.
 *
 * @returns null, with nothing written, if the value names no session or the token may not read
 *   sessions.
 * @throws RequestError
 */
export async function writeHeld(
  client: Pick<ReturnType<typeof createCommands>, "propose">,
  { key, value, version, ...options }: Edit,
): Promise<Written | null> {
  const header = consulValueOf(value);
  if (header?.session == null) return null;
  const released = toWire(encodeConsulValue({ ...header, session: null }));
  const txnOf = (session: Expect, stored: WireBytes): TxnJson => ({
    kind: "txn",
    checks: [
      { key: `${CONSUL_PREFIX}sessions/${header.session}`, ...session },
      { key, expectVersion: version },
    ],
    commands: [{ kind: "set", key, value: stored }],
  });
  try {
    const txns = [txnOf({ expectNoneOf: [null] }, value), txnOf({ expectOneOf: [null] }, released)];
    const { results } = await client.propose(txns, options);
    if (!results.some(({ ok }) => ok)) throw notApplied({}, "");
    return { value: results[0]?.ok ? value : released, version: version + 1 };
  } catch (error) {
    if (error instanceof NothingHappened && error.code === "forbidden") return null;
    throw error;
  }
}

/**
 * Shows, edits and restores a value apart from the Consul gateway's header (spec/CONSUL.md step 1).
 */

import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { encodeConsulValue } from "../../../lib/input/consul-value.ts";
import { fromWire, toWire, type WireBytes } from "../core/bytes.ts";

export function withoutHeader<Stored extends WireBytes | null>(stored: Stored): Stored | WireBytes {
  const consul = consulValueOf(stored);
  return consul === null ? stored : toWire(consul.value);
}

export function flagsOf(stored: WireBytes | null): bigint {
  return consulValueOf(stored)?.flags ?? 0n;
}

/**
 * The bytes to store in place of `replaced`. They have its lock state, so a write neither hides a
 * holder nor revives an earlier one.
 */
export function withHeader(value: WireBytes, flags: bigint, replaced: WireBytes | null): WireBytes {
  const { lockIndex = 0, session = null } = consulValueOf(replaced) ?? {};
  return toWire(encodeConsulValue({ value: fromWire(value), flags, lockIndex, session }));
}

/**
 * The bytes that restore an earlier stored value in place of `replaced`: its content and flags,
 * with the present lock state.
 */
export function restoredValue(past: WireBytes, replaced: WireBytes | null): WireBytes {
  return (consulValueOf(past) ?? consulValueOf(replaced)) === null
    ? past
    : withHeader(withoutHeader(past), flagsOf(past), replaced);
}

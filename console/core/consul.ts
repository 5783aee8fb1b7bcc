/** The console shows and edits a value without the Consul gateway's header (spec/CONSUL.md step 1). */
import { fromWire, toWire, type WireBytes } from "../../epoxy-client/src/bytes.ts";
import { consulValueOf } from "../../input/consul-entries.ts";
import { encodeConsulValue } from "../../input/consul-value.ts";

export function withoutHeader<Stored extends WireBytes | null>(stored: Stored): Stored | WireBytes {
  const consul = consulValueOf(stored);
  return consul === null ? stored : toWire(consul.value);
}

export function flagsOf(stored: WireBytes | null): bigint {
  return consulValueOf(stored)?.flags ?? 0n;
}

/** The bytes to store in place of `replaced`. They have its lock state, so a write neither hides a holder nor revives an earlier one. */
export function withHeader(value: WireBytes, flags: bigint, replaced: WireBytes | null): WireBytes {
  const { lockIndex = 0, session = null } = consulValueOf(replaced) ?? {};
  return toWire(encodeConsulValue({ value: fromWire(value), flags, lockIndex, session }));
}

/**
 * Maps payloads and values of version 1 to the latest types, and back. Stored records of format 1
 * have the same form. The compiler checks that a payload has the same fields in both types. This
 * file checks what the schema cannot say.
 */
import { assert } from "../assert.ts";
import { MalformedError } from "../errors.ts";
import { fixedLimits } from "../limits.ts";
import type { Entry, Payload, Value } from "../types.ts";
import { encodeWith } from "./bare.ts";
import { cachedEncoding } from "./encoding-cache.ts";
import * as v1 from "./generated/v2.ts";

export function valueFromWire(value: v1.Value): Value {
  return value.tag === "Nop" ? "nop" : payloadFromWire(value.val);
}

export function valueToWire(value: Value): v1.Value {
  return value === "nop"
    ? { tag: "Nop", val: null }
    : { tag: "Payload", val: payloadToWire(value) };
}

export function payloadFromWire(payload: v1.Payload): Payload {
  const wrong = faultOf(payload);
  if (wrong !== null) throw new MalformedError(wrong);
  return payload;
}

export function payloadToWire(payload: Payload): v1.Payload {
  const wrong = faultOf(payload);
  assert(wrong === null, `encode: ${wrong}`);
  return payload;
}

/**
 * The bytes that a short Commit hashes. The encoding is canonical, so equal payloads have equal
 * bytes at every replica.
 */
export function encodePayload(payload: Payload): Uint8Array {
  return cachedEncoding(payload) ?? encodeWith(v1.writePayload, payloadToWire(payload));
}

function faultOf({ entries }: Payload): string | null {
  for (const entry of entries) {
    if (commandCount(entry) > fixedLimits.commandsMax) return "too many commands in one entry";
    for (const command of entry.commands)
      if (command.kind === "closeBucket" && !isBucket(command.bucket)) return "bucket out of range";
  }
  return null;
}

/** The commands inside a transaction count, the transaction itself does not. */
function commandCount({ commands }: Entry): number {
  let count = 0;
  for (const command of commands) count += command.kind === "txn" ? command.commands.length : 1;
  return count;
}

/** The schema allows more buckets than there are. */
export function isBucket(bucket: number): boolean {
  return bucket < 256;
}

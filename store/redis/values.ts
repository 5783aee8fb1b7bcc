/**
 * Encodes one flat list of values as the arguments of a script. The first argument has the values
 * in MessagePack, which Redis decodes in C: hundreds of small arguments would cost both sides more.
 * Pairs of arguments follow it:
 * - An empty argument and more values, because Lua's stack limits how many it can decode at once.
 * - A position in the list, counted from 1, and bytes to append to the string there. Lua hashes
 *   every byte of every string, so it would hash a long string twice inside the first argument.
 *   Redis also limits the size of an argument.
 */
import type { Argument } from "./command.ts";

/**
 * The first bytes of MessagePack's values. A short string has its length in this byte, and a small
 * number is this byte.
 */
const SHORT_STRING = 0xa0;
const SHORT_STRING_MAX = 31;
const STRING = 0xda;
const SMALL_MAX = 0x7f;
const UINT32 = 0xce;
const FALSE = 0xc2;
const TRUE = 0xc3;
/** From this length on, a pair of arguments costs Redis less than hashing the string again. */
const LONG_BYTES = 384;
/** Below the 8,000 slots of Lua's stack, and below the smallest `proto-max-bulk-len`. */
const PART_VALUES_MAX = 7_000;
const PART_BYTES_MAX = 256 * 1024;

/** Shared by all writers, since each is finished and copied before the next one begins. */
const scratch = Buffer.allocUnsafeSlow(PART_BYTES_MAX + LONG_BYTES + 3);

export type Writer = {
  /** The number of values so far, and the bytes of the current part. */
  count: number;
  at: number;
  /** The complete parts, each followed by an empty argument. */
  readonly parts: Argument[];
  partEnd: number;
  readonly longStrings: Argument[];
  readonly argumentBytesMax: number;
};

export function createWriter(argumentBytesMax: number): Writer {
  return {
    count: 0,
    at: 0,
    parts: [],
    partEnd: PART_VALUES_MAX,
    longStrings: [],
    argumentBytesMax,
  };
}

/** The arguments. They are valid only until the next writer is used. */
export function argumentsOf({ parts, at, longStrings }: Writer): Argument[] {
  parts.push(scratch.subarray(0, at));
  return longStrings.length === 0 ? parts : parts.concat(longStrings);
}

/** Counts one more value, and returns its offset in `scratch`. */
function next(writer: Writer): number {
  if (writer.count === writer.partEnd || writer.at > PART_BYTES_MAX) {
    writer.parts.push(Buffer.from(scratch.subarray(0, writer.at)), "");
    writer.partEnd = writer.count + PART_VALUES_MAX;
    writer.at = 0;
  }
  writer.count++;
  return writer.at;
}

export function writeBoolean(writer: Writer, value: boolean): void {
  const at = next(writer);
  scratch[at] = value ? TRUE : FALSE;
  writer.at = at + 1;
}

/** @param value an unsigned integer of 32 bits */
export function writeNumber(writer: Writer, value: number): void {
  let at = next(writer);
  if (value > SMALL_MAX) {
    scratch[at++] = UINT32;
    for (let shift = 24; shift > 0; shift -= 8) scratch[at++] = value >>> shift;
  }
  scratch[at] = value;
  writer.at = at + 1;
}

/**
 * Writes a binary string, one character at a time. Nearly all names are short, and a call of a
 * Buffer method costs as much as fifty.
 */
export function writeString(writer: Writer, value: string, prefix = ""): void {
  const length = prefix.length + value.length;
  if (length >= LONG_BYTES) {
    writeBytes(writer, Buffer.from(prefix + value, "latin1"));
    return;
  }
  let at = beginString(writer, length);
  for (let i = 0; i < prefix.length; i++) scratch[at++] = prefix.charCodeAt(i);
  for (let i = 0; i < value.length; i++) scratch[at++] = value.charCodeAt(i);
}

export function writeBytes(writer: Writer, value: Uint8Array): void {
  if (value.length < LONG_BYTES) {
    scratch.set(value, beginString(writer, value.length));
    return;
  }
  beginString(writer, 0);
  const { count, longStrings, argumentBytesMax } = writer;
  if (value.length <= argumentBytesMax) longStrings.push(count, value);
  else
    for (let at = 0; at < value.length; at += argumentBytesMax)
      longStrings.push(count, value.subarray(at, at + argumentBytesMax));
}

/** Writes the length of a string, and returns the offset of the space for its bytes. */
function beginString(writer: Writer, length: number): number {
  let at = next(writer);
  if (length > SHORT_STRING_MAX) {
    scratch[at++] = STRING;
    scratch[at++] = length >>> 8;
    scratch[at++] = length;
  } else scratch[at++] = SHORT_STRING | length;
  writer.at = at + length;
  return at;
}

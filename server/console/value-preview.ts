/**
 * Lists show only the beginning of each value, so that their size does not depend on the values.
 */
import type { Bytes, PreviousState } from "../../protocol/types.ts";
import { type JsonBytes, valueToJson } from "../http/json.ts";

export type ValuePreview = {
  readonly version: number;
  /** The first 512 bytes at most; null if the key is absent. */
  readonly value: JsonBytes | null;
  readonly valueBytes: number | null;
};

const PREVIEW_BYTES = 512;

export function previewOf({ value, version }: PreviousState): ValuePreview {
  return { version, value: valueToJson(previewBytes(value)), valueBytes: value?.length ?? null };
}

/** The preview does not end inside a character of UTF-8. */
export function previewBytes(value: Bytes | null): Bytes | null {
  let end = PREVIEW_BYTES;
  while (end > PREVIEW_BYTES - 3 && ((value?.[end] ?? 0) & 0xc0) === 0x80) end--;
  return value?.subarray(0, end) ?? null;
}

/**
 * Maps the backend's names to table rows, and encodes them for the driver. Names are binary
 * strings: one character is one byte.
 */
import { parseStateName, REPLICATED_KINDS, recordName, stateName } from "../keys.ts";

/**
 * Replicated records are in `data` under their names in the state index, so its primary key is that
 * index. All other records are in `log`, which is small and has high churn, so vacuuming it never
 * reads the keys.
 */
export const LOG = 0;
export const DATA = 1;
export type Table = typeof LOG | typeof DATA;

// The kinds come from the module that names them. So a process of 0.4.0, whose kinds differ, fails
// to load this file after an installation in place, instead of writing rows to the wrong table.
const STATE_PREFIX_OF = new Map(
  REPLICATED_KINDS.map((kind) => [recordName(kind, ""), stateName(kind, "")]),
);
const PREFIX_LENGTH = recordName("value", "").length;

export function rowOf(name: string): readonly [table: Table, key: string] {
  const prefix = STATE_PREFIX_OF.get(name.slice(0, PREFIX_LENGTH));
  return prefix === undefined ? [LOG, name] : [DATA, prefix + name.slice(PREFIX_LENGTH)];
}

/** The inverse of `rowOf`. */
export function recordNameOfRow(table: unknown, key: string): string {
  const ref = table === DATA ? parseStateName(key) : null;
  return ref === null ? key : recordName(ref.kind, ref.id);
}

export function bytea(text: string): Buffer {
  return Buffer.from(text, "latin1");
}

/** The inverse of `bytea`, for a column of a result. */
export function decodeBytea(column: unknown): string {
  return (column as Buffer).toString("latin1");
}

const BYTEA_OID = 17;

/**
 * A `bytea[]` in PostgreSQL's binary format. The driver sends a Buffer unchanged, whereas it would
 * send an array as hexadecimal text.
 */
export function byteaArray(elements: readonly (string | Uint8Array)[]): Buffer {
  // The number of dimensions, whether there are nulls, and the element type. A dimension has its
  // length and its lower bound.
  const header = elements.length === 0 ? [0, 0, BYTEA_OID] : [1, 0, BYTEA_OID, elements.length, 1];
  let size = 4 * header.length;
  for (const { length } of elements) size += 4 + length;
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const field of header) at = bytes.writeInt32BE(field, at);
  for (const element of elements) {
    at = bytes.writeInt32BE(element.length, at);
    if (typeof element === "string") bytes.write(element, at, "latin1");
    else bytes.set(element, at);
    at += element.length;
  }
  return bytes;
}

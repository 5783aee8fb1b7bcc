/** The latest events of a watch, bounded in number and in size. */

import type { WatchEvent, WireBytes } from "../../../epoxy-client/src/client.ts";
import { lengthOf, toWire } from "../../../epoxy-client/src/core/bytes.ts";
import {
  type ConsulHeader,
  consulValueOf,
  headerOf,
  isConsulRecord,
} from "../../../lib/input/consul-entries.ts";
import { lineOf } from "../../core/bytes.ts";

export const ROWS_MAX = 200;
/** The deleted values that are kept for undelete, in characters as the API sends them. */
const KEPT_CHARACTERS_MAX = 16 * 1024 * 1024;
const PREVIEW_CHARACTERS = 120;

export type ValueStart = { readonly text: string; readonly consul: ConsulHeader | null };
export type ChangeRow = {
  readonly kind: "put" | "delete";
  readonly key: WireBytes;
  readonly version: number;
  /** The beginnings of the values. null: the key is absent. undefined: not known. */
  readonly value: ValueStart | null;
  readonly previous: ValueStart | null | undefined;
  /** The whole value that a delete removed, if it is known and may be written again. */
  readonly deleted: WireBytes | null;
};
/** `number` counts the rows from 1. `atMs`: when the tab received the event. */
export type Row = (ChangeRow | { readonly kind: "gap" }) & {
  readonly number: number;
  readonly atMs: number;
};

export class Feed {
  /** The oldest first. */
  readonly #rows: Row[] = [];
  #characters = 0;
  #count = 0;
  #isOpen = false;

  /** All rows so far, including those that were dropped. */
  get count(): number {
    return this.#count;
  }

  /** The newest first. */
  rows(): Row[] {
    return this.#rows.toReversed();
  }

  add(event: WatchEvent, atMs: number): void {
    // The first gap only says that the stream is open.
    const isRedundant =
      event.event === "gap" && (!this.#isOpen || this.#rows.at(-1)?.kind === "gap");
    this.#isOpen = true;
    if (isRedundant) return;
    const row: Row = {
      ...(event.event === "gap" ? { kind: "gap" } : changeOf(event)),
      number: ++this.#count,
      atMs,
    };
    this.#rows.push(row);
    this.#characters += charactersOf(row);
    while (this.#rows.length > ROWS_MAX || this.#characters > KEPT_CHARACTERS_MAX)
      this.#characters -= charactersOf(this.#rows.shift() as Row);
  }
}

function changeOf({
  event: kind,
  data: { key, version, value, previous },
}: Exclude<WatchEvent, { event: "gap" }>): ChangeRow {
  const deleted = kind === "delete" && !isConsulRecord(key) ? (previous?.value ?? null) : null;
  return {
    kind,
    key,
    version,
    value: previewOf(value),
    previous: previous && previewOf(previous.value),
    deleted,
  };
}

function charactersOf(row: Row): number {
  if (row.kind === "gap" || row.deleted === null) return 0;
  return lengthOf(row.deleted);
}

function previewOf(stored: WireBytes | null): ValueStart | null {
  if (stored === null) return null;
  const consul = consulValueOf(stored);
  return {
    text: startOf(consul === null ? stored : toWire(consul.value)),
    consul: consul && headerOf(consul),
  };
}

function startOf(value: WireBytes): string {
  if (typeof value !== "string") {
    const base64 = value.base64.slice(0, PREVIEW_CHARACTERS / 2);
    return lineOf({ base64 }) + (base64 === value.base64 ? "" : "…");
  }
  // Copied character by character, because a slice would keep the whole value in memory.
  return lineOf(
    value.length <= PREVIEW_CHARACTERS
      ? value
      : [...value.slice(0, PREVIEW_CHARACTERS + 1)].join(""),
    PREVIEW_CHARACTERS,
  );
}

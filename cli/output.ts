/** Prints tables for people, plain lines for pipes, and JSON for programs. */

import { once } from "node:events";
import { inJson } from "../admin/formats/json-lines.ts";
import { fromWire, textOf, toWire, type WireBytes } from "../epoxy-client/src/core/bytes.ts";
import { consulValueOf, describeHeader } from "../lib/input/consul-entries.ts";
import { whyUnreadable } from "../lib/input/unreadable.ts";
import { CommandError } from "./exit.ts";
import { type Io, io, type Output, standardInput } from "./io.ts";
import { widthOf } from "./text-width.ts";

export type Row = readonly (string | number)[];

const withBinaryStdout = new WeakSet<Io>();
const lastChars = new WeakMap<Io, string>();

function textStream(): Output {
  return withBinaryStdout.has(io()) ? io().stderr : io().stdout;
}

/**
 * Sends all text to standard error from now on, because standard output gets bytes that a program
 * reads.
 */
export function keepStdoutForBytes(): void {
  withBinaryStdout.add(io());
}

/**
 * Escapes control characters on a terminal, so that stored data cannot inject escape sequences. A
 * pipe gets the text unchanged.
 */
export function write(text: string): void {
  const stream = textStream();
  stream.write(stream.isTTY ? escapeControls(text) : text);
  if (text !== "") lastChars.set(io(), text.slice(-1));
}

/** What `write` has printed so far. */
export function printed(): "nothing" | "lines" | "partOfLine" {
  const last = lastChars.get(io());
  return last === undefined ? "nothing" : last === "\n" ? "lines" : "partOfLine";
}

/**
 * Escapes control characters, except those of plain text: tabs and line ends. Direction marks count
 * too, since they can make one key look like another.
 */
export function escapeControls(text: string): string {
  return text.replace(/\r(?!\n)|[^\P{Cc}\t\r\n]|\p{Bidi_Control}/gu, escaped);
}

function escaped(char: string): string {
  const hex = char.charCodeAt(0).toString(16);
  return hex.length <= 2 ? `\\x${hex.padStart(2, "0")}` : `\\u${hex.padStart(4, "0")}`;
}

export function line(text: string): void {
  write(`${text}\n`);
}

export function note(text: string): void {
  io().stderr.write(`${escapeControls(text)}\n`);
}

export function json(value: unknown): void {
  line(inJson(value));
}

/**
 * A table: aligned and with a head on a terminal, and with one tab-separated line for each row in a
 * pipe.
 */
export function table(
  head: readonly string[],
  rows: readonly Row[],
  isTerminal = io().stdout.isTTY,
): string {
  return pagedTable(head, isTerminal)(rows);
}

/**
 * A table that is printed page by page. Only the first page has the head, and a column never gets
 * narrower.
 */
export function pagedTable(
  head: readonly string[],
  isTerminal = io().stdout.isTTY,
): (rows: readonly Row[]) => string {
  // The last column is not padded, so its long values need no measuring.
  let widths = head.slice(0, -1).map(widthOf);
  const titles = [head.map((title) => title.toUpperCase())];
  const pad = (cell: string, column: number) => {
    const width = widths[column];
    return width === undefined ? cell : cell + " ".repeat(Math.max(0, width - widthOf(cell)));
  };
  const format = (row: readonly string[]) => row.map(pad).join("  ").trimEnd();
  return (rows) => {
    const cells = rows.map((row) =>
      row.map((cell) => (isTerminal ? escapeControls(String(cell)) : String(cell))),
    );
    if (!isTerminal)
      return cells
        .map((row) => row.map((cell) => cell.replaceAll(/[\t\n]/g, " ")).join("\t"))
        .join("\n");
    widths = widths.map((width, column) =>
      Math.max(width, ...cells.map((row) => widthOf(row[column] ?? ""))),
    );
    return [...titles.splice(0), ...cells].map(format).join("\n");
  };
}

/** Bytes for people: their text, or their base64 form if they are not text. */
export function show(value: WireBytes | null): string {
  if (value === null) return "(absent)";
  return typeof value === "string" ? value : `base64:${value.base64}`;
}

const charsOnTerminal = 120;

/**
 * The same in one line. Control characters are escaped, so that a value cannot start a new line. A
 * terminal gets long text truncated.
 */
export function showShort(value: WireBytes | null, isTerminal = io().stdout.isTTY): string {
  const text = show(value);
  const truncated =
    isTerminal && text.length > charsOnTerminal
      ? `${text.slice(0, charsOnTerminal)}… (${text.length} characters)`
      : text;
  return truncated.replace(/\p{Cc}/gu, escaped);
}

/**
 * A stored value in one line, with the Consul gateway's header in words. By default a pipe gets all
 * bytes, since a program reads it.
 */
export function showStored(stored: WireBytes | null, isDecoded = io().stdout.isTTY): string {
  const consul = isDecoded ? consulValueOf(stored) : null;
  return consul === null
    ? showShort(stored)
    : `${showShort(toWire(consul.value))} (${describeHeader(consul)})`;
}

/**
 * Bytes within a sentence. Text is quoted, to set it apart from the surrounding words and from
 * base64.
 */
export function quote(value: WireBytes | null): string {
  if (value === null) return "absent";
  const text = textOf(fromWire(value));
  return text === null ? show(value) : inJson(text);
}

/** Bytes in the form that every command takes with `--base64`. */
export function inBase64(value: WireBytes): string {
  return Buffer.from(fromWire(value)).toString("base64");
}

/** A key in full on one line, in base64 if the command has `--base64`. */
export function showKey(key: WireBytes, { base64 }: { readonly base64?: boolean }): string {
  return base64 === true ? inBase64(key) : showShort(key, false);
}

/** The message that a key is absent, with a hint if the user may have meant another key. */
export function absence(key: string | Uint8Array): string {
  const [, bytes] = (typeof key === "string" && /^base64:(.*)$/s.exec(key)) || [];
  const hint =
    bytes === undefined
      ? ""
      : `. If you mean the key that epoxy list shows in this form, give it as --base64 ${bytes}`;
  return `${quote(toWire(key))} is absent${hint}`;
}

/**
 * Backpressure: waits until standard output has drained, so that output for a slow reader does not
 * fill the memory.
 */
export async function drained(): Promise<void> {
  const stream = textStream();
  if (stream.writableNeedDrain) await once(stream, "drain");
}

export const inputName = (file: string): string => (file === "-" ? "standard input" : file);

/** @throws CommandError */
export async function readInput(file: string): Promise<Buffer> {
  const { readFile } = await import("node:fs/promises");
  try {
    return file === "-" ? Buffer.concat(await standardInput().toArray()) : await readFile(file);
  } catch (error) {
    throw new CommandError(`${inputName(file)} cannot be read: ${whyUnreadable(error)}`);
  }
}

/**
 * A pre-encoded Redis command. ioredis builds a list, a string and a copy of each argument, which
 * for the batch script cost more CPU than everything else needed to send it.
 */
import { Command } from "ioredis";

export type Argument = string | number | Uint8Array;

/** The first arguments of a command, encoded once for all its calls. */
type CommandStart = { readonly count: number; readonly bytes: Buffer };

const ARRAY = 0x2a;
const BULK = 0x24;
const CR = 0x0d;
const LF = 0x0a;

export function encodeCommandStart(args: readonly Argument[]): CommandStart {
  const bytes = Buffer.allocUnsafe(sizeOf(args));
  writeArguments(bytes, 0, args);
  return { count: args.length, bytes };
}

/** A command as Redis reads it: `*COUNT\r\n`, and then that many arguments. */
export function encodeCommand(start: CommandStart, args: readonly Argument[]): Buffer {
  const count = start.count + args.length;
  const bytes = Buffer.allocUnsafe(headerSize(count) + start.bytes.length + sizeOf(args));
  const at = writeHeader(bytes, 0, ARRAY, count);
  bytes.set(start.bytes, at);
  writeArguments(bytes, at + start.bytes.length, args);
  return bytes;
}

/** An MGET of keys that are binary strings, which needs no Buffer for each of them. */
export function mgetCommand(prefix: string, names: readonly string[]): WrittenCommand {
  let text = `*${1 + names.length}\r\n$4\r\nMGET\r\n`;
  for (const name of names) text += `$${prefix.length + name.length}\r\n${prefix}${name}\r\n`;
  return new WrittenCommand("mget", Buffer.from(text, "latin1"));
}

function lengthOf(arg: Argument): number {
  return typeof arg === "object" ? arg.length : Buffer.byteLength(`${arg}`);
}

function sizeOf(args: readonly Argument[]): number {
  let size = 0;
  for (const arg of args) {
    const length = lengthOf(arg);
    size += headerSize(length) + length + 2;
  }
  return size;
}

/** Each argument is `$LENGTH\r\nBYTES\r\n`. */
function writeArguments(bytes: Buffer, from: number, args: readonly Argument[]): void {
  let at = from;
  for (const arg of args) {
    const length = lengthOf(arg);
    at = writeHeader(bytes, at, BULK, length);
    if (typeof arg === "object") bytes.set(arg, at);
    else bytes.write(`${arg}`, at);
    at += length;
    bytes[at++] = CR;
    bytes[at++] = LF;
  }
}

function headerSize(length: number): number {
  return `${length}`.length + 3;
}

function writeHeader(bytes: Buffer, from: number, type: number, length: number): number {
  const digits = `${length}`;
  let at = from;
  bytes[at++] = type;
  for (let i = 0; i < digits.length; i++) bytes[at++] = digits.charCodeAt(i);
  bytes[at++] = CR;
  bytes[at++] = LF;
  return at;
}

export class WrittenCommand extends Command {
  readonly #bytes: Buffer;

  /** @param name only for messages */
  constructor(name: string, bytes: Buffer) {
    super(name);
    this.#bytes = bytes;
  }

  override toWritable(): Buffer {
    return this.#bytes;
  }
}

/**
 * Serializes large responses in chunks, because the same thread votes. JSON needs up to six
 * characters for a byte, so one call of `JSON.stringify` for a page of values can block the event
 * loop for a second.
 */
import { Readable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import type { FastifyReply } from "fastify";

/** A chunk ends with the value that reaches this size. */
export const CHUNK_BYTES = 1024 * 1024;

let lastTurn: Promise<void> = Promise.resolve();

/**
 * Resumes one caller in each turn of the event loop, so that a peer's message waits for one chunk
 * however many responses are in progress.
 */
export function nextTurn(): Promise<void> {
  lastTurn = lastTurn.then(() => setImmediate());
  return lastTurn;
}

export function valueBytesOf(entries: readonly { readonly value: Uint8Array | null }[]): number {
  return entries.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
}

/**
 * What a route returns for a body of plain JSON: the body itself, or a stream of its text if it is
 * large.
 *
 * @param dataBytes the size of the values in the body
 */
export function jsonPayload(reply: FastifyReply, body: unknown, dataBytes: number): unknown {
  if (dataBytes <= CHUNK_BYTES) return body;
  reply.type("application/json; charset=utf-8");
  return Readable.from(jsonChunks(body), { objectMode: false });
}

/** The text that `JSON.stringify` gives for plain JSON. */
export async function* jsonChunks(json: unknown): AsyncGenerator<Buffer> {
  let text = "";
  await nextTurn();
  for (const token of tokensOf(json)) {
    text += token;
    if (text.length < CHUNK_BYTES) continue;
    yield Buffer.from(text);
    text = "";
    await nextTurn();
  }
  if (text !== "") yield Buffer.from(text);
}

function* tokensOf(json: unknown): Generator<string> {
  if (typeof json !== "object" || json === null) return yield JSON.stringify(json ?? null);
  const isList = Array.isArray(json);
  const members = Object.entries(json).filter(([, value]) => isList || value !== undefined);
  yield isList ? "[" : "{";
  for (const [at, [name, value]] of members.entries()) {
    if (at > 0) yield ",";
    if (!isList) yield `${JSON.stringify(name)}:`;
    yield* tokensOf(value);
  }
  yield isList ? "]" : "}";
}

/**
 * Serializes large responses in chunks, because the same thread votes. JSON needs up to six
 * characters for a byte, so one call of `JSON.stringify` for a page of values can block the event
 * loop for a second.
 */
import { Readable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import type { FastifyReply } from "fastify";
import type { Admission } from "./admission.ts";
import type { RouteResponse } from "./request.ts";
import { COUNTED_BYTES_MIN } from "./response-budget.ts";

/** A chunk ends with the value that reaches this size. */
export const CHUNK_BYTES = 1024 * 1024;

const CHARS_PER_BYTE_MAX = 6;
const JSON_TYPE = "application/json; charset=utf-8";

let lastTurn: Promise<void> = Promise.resolve();

/**
 * Resumes one caller in each turn of the event loop, so that a peer's message waits for one chunk
 * however many responses are in progress.
 */
export function nextTurn(): Promise<void> {
  lastTurn = lastTurn.then(() => setImmediate());
  return lastTurn;
}

/** The stored data in a page of keys or versions. */
export function dataBytesOf(
  entries: readonly { readonly key?: string; readonly value: Uint8Array | null }[],
  withValues = true,
): number {
  return entries.reduce(
    (sum, { key = "", value }) => sum + key.length + (withValues ? (value?.length ?? 0) : 0),
    0,
  );
}

/**
 * What a route returns for a body of plain JSON that has stored data. A large body is admitted
 * before it is built, and its text waits for the client outside the JavaScript heap.
 *
 * @throws as `ResponseBudget.reserve`
 */
export function jsonPayload(
  reply: FastifyReply,
  { responses }: Pick<Admission, "responses">,
  { body, dataBytes, isRead }: Omit<RouteResponse, "status">,
): unknown {
  if (dataBytes < COUNTED_BYTES_MIN / CHARS_PER_BYTE_MAX) return body();
  const reserve = responses.reserve(reply.raw);
  reserve(dataBytes, isRead);
  const payload =
    dataBytes > CHUNK_BYTES
      ? Readable.from(jsonChunks(body()), { objectMode: false })
      : Buffer.from(JSON.stringify(body()));
  if (Buffer.isBuffer(payload)) reserve(Math.max(0, payload.length - dataBytes), isRead);
  reply.type(JSON_TYPE);
  return payload;
}

/** The same for a read whose size is known only from its text. */
export function measuredPayload(
  reply: FastifyReply,
  { responses }: Pick<Admission, "responses">,
  body: object,
): Buffer {
  const payload = Buffer.from(JSON.stringify(body));
  responses.reserve(reply.raw)(payload.length, true);
  reply.type(JSON_TYPE);
  return payload;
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

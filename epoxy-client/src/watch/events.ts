/** Reads the server-sent events of `/v1/watch`. */
import { createParser, type EventSourceMessage } from "eventsource-parser";
import type { WatchEvent } from "../core/types.ts";

/**
 * Two events besides the changes: `position` only has a newer position, and `cut` says that the
 * server ends the stream.
 */
export type StreamEvent =
  WatchEvent | { readonly id: string; readonly event: "position" | "cut"; readonly data: null };

/**
 * A line of the stream holds at most one change: a key, its value and the previous one. JSON may
 * need six characters for a byte.
 */
const lineCharsMax = 16 * 1024 * 1024;

export async function* parseEvents(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<StreamEvent> {
  const decoder = new TextDecoder();
  const messages: EventSourceMessage[] = [];
  const parser = createParser({
    maxBufferSize: lineCharsMax,
    onEvent: (message) => messages.push(message),
    // Behind a proxy that drops `Accept`, a position is only a comment and an id. The parser skips
    // an event without data.
    onComment: () => parser.feed("data:\n"),
    onError({ type }) {
      if (type === "max-buffer-size-exceeded")
        throw new Error(
          `the event stream has a line of more than ${lineCharsMax} characters: is another server at this address?`,
        );
    },
  });
  for await (const chunk of chunks) {
    parser.feed(decoder.decode(chunk, { stream: true }));
    for (const message of messages.splice(0))
      if ((message.id ?? message.event) !== undefined) yield toEvent(message);
  }
}

function toEvent({ id = "", event, data }: EventSourceMessage): StreamEvent {
  // An id without an event type only says where a new connection continues, as in browsers.
  if (event === undefined || event === "position" || event === "cut")
    return { id, event: event ?? "position", data: null };
  // A substring retains the text of its whole chunk, and the application may keep the event.
  // Parsing makes a copy.
  return {
    id: JSON.parse(JSON.stringify(id)),
    event,
    data: event === "gap" ? null : JSON.parse(data),
  } as WatchEvent;
}

/** Parses server-sent events, as far as `/v1/watch` uses the format. */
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
  let rest = "";
  let fields: Record<string, string> = {};
  for await (const chunk of chunks) {
    // Only the new text is searched: a long line comes in thousands of pieces.
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    if (rest.length > lineCharsMax)
      throw new Error(
        `the event stream has a line of more than ${lineCharsMax} characters: is another server at this address?`,
      );
    for (const each of lines) {
      const line = each.endsWith("\r") ? each.slice(0, -1) : each;
      if (line === "") {
        if (Object.keys(fields).length > 0) yield toEvent(fields);
        fields = {};
      } else if (!line.startsWith(":")) {
        const colon = line.indexOf(":");
        const name = colon < 0 ? line : line.slice(0, colon);
        const value = colon < 0 ? "" : line.slice(colon + 1).replace(/^ /, "");
        fields[name] =
          name === "data" && fields["data"] !== undefined ? `${fields["data"]}\n${value}` : value;
      }
    }
  }
}

function toEvent(fields: Record<string, string>): StreamEvent {
  const { id = "", event, data } = fields as { id?: string; event?: string; data?: string };
  // An id without an event type only says where a new connection continues, as in browsers.
  if (event === undefined || event === "position" || event === "cut")
    return { id, event: event ?? "position", data: null };
  // A substring retains the text of its whole chunk, and the application may keep the event.
  // Parsing makes a copy.
  return {
    id: JSON.parse(JSON.stringify(id)),
    event,
    data: event === "gap" || data === undefined ? null : JSON.parse(data),
  } as WatchEvent;
}

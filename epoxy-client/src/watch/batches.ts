/** Groups the events of a watch so that no transaction is split. */

import type { BatchEvent, ProgressEvent } from "../core/types.ts";
import type { StreamEvent } from "./events.ts";

/**
 * The id `P/N` is inside the change after the position P, so that change is complete once an id has
 * another position. If the filter drops its last event, the server sends such an id at once.
 *
 * No id inside a change is passed on, so a watch that resumes from one of these events begins with
 * a whole change.
 */
export async function* inBatches(
  events: AsyncIterable<StreamEvent | ProgressEvent>,
): AsyncGenerator<StreamEvent | ProgressEvent | BatchEvent> {
  const pending: BatchEvent["data"][number][] = [];
  for await (const event of events) {
    const [position = "", index] = event.id.split("/");
    const isWrite = event.event === "put" || event.event === "delete";
    if (event.event === "gap") pending.length = 0;
    if (isWrite && index === undefined) pending.push(event);
    if (position !== "" && pending[0]?.id.startsWith(`${position}/`) === false)
      yield { event: "batch", id: position, data: pending.splice(0) };
    if (isWrite && index !== undefined) pending.push(event);
    if (!isWrite && index === undefined && pending.length === 0) yield event;
  }
}

/** The first position of a watch, as SSE libraries and plain scripts read it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { scaled } from "../support/wait.ts";
import { anInstance, fakeApp, fakeChanges } from "./fake-replica.ts";

/** Reads the stream until `end` matches, and closes it. */
async function readUntil(
  url: string,
  headers: Record<string, string>,
  end: RegExp,
): Promise<string> {
  const { body } = await fetch(`${url}/v1/watch`, {
    headers,
    signal: AbortSignal.timeout(scaled(60_000)),
  });
  let text = "";
  for await (const chunk of body ?? []) {
    text += Buffer.from(chunk).toString();
    if (end.test(text)) break;
  }
  return text;
}

test("an SSE library that only keeps the ids of events with data loses no change, and plain scripts get no more data lines", async (t) => {
  const store = fakeChanges();
  const { app } = fakeApp({ store });
  // After an aborted response, fetch may open a spare connection, which would delay the close until
  // it times out.
  t.after(() => app.server.close().closeAllConnections());
  t.after(() => app.close());
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  assert.doesNotMatch(await readUntil(url, {}, /\n\n/), /^(data|event):/m);

  const accept = "text/event-stream";
  const start = await readUntil(url, { accept }, /\n\n/);
  assert.match(start, /^data: ./m);
  store.push({
    instance: anInstance,
    writes: [
      { kind: "value", id: "missed" as Key, record: { value: Buffer.from("1"), version: 1 } },
    ],
  });
  const lastId = /^id: (.+)$/m.exec(start)?.[1] ?? "";
  assert.match(
    await readUntil(url, { accept, "last-event-id": lastId }, /event: put.*\n\n/s),
    /"key":"missed"/,
  );
});

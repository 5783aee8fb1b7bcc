/** The response to multiplexed requests may be cut into chunks at any byte. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import type { Agent, Received } from "../../epoxy-client/src/transport/http.ts";
import { sendMultiplexed } from "../../epoxy-client/src/transport/multiplexed.ts";
import { createPending } from "../../epoxy-client/src/transport/pending.ts";

const bodies = ["é€😀", "a\nb", ""];
const lines = Buffer.from(
  bodies.map((body, request) => `${JSON.stringify({ request, status: 200, body })}\n`).join(""),
);

/** The body of each response, or the reason why there is none. */
function receive(bytes: Uint8Array, chunkSize: number): Promise<unknown[]> {
  const dispatch: Agent["dispatch"] = (_request, progress) => {
    progress.onSend();
    progress.onResponse(200, { "content-type": "application/x-ndjson" });
    for (let at = 0; at < bytes.length; at += chunkSize)
      progress.onData(bytes.subarray(at, at + chunkSize));
    progress.onEnd();
    return () => undefined;
  };
  const outgoing = {
    method: "GET",
    path: "/v1/kv/a",
    common: {},
    headers: {},
    canMultiplex: true,
    timeoutMs: 1_000,
    graceMs: 0,
  } as const;
  const members = bodies.map(() => ({
    outgoing,
    text: "{}",
    pending: createPending<Received | null>(systemRuntime, outgoing, () => {}),
  }));
  sendMultiplexed({ dispatch } as Agent, "http://localhost", members, () => undefined);
  const outcomes = members.map(({ pending }) =>
    pending.response.then((response) => response?.json).catch(({ why }) => why),
  );
  return Promise.all(outcomes);
}

test("each request gets its line, also if a chunk ends within a character", async () => {
  for (let size = 1; size <= lines.length; size++)
    assert.deepEqual(await receive(lines, size), bodies, `chunks of ${size} bytes`);
});

test("only the request whose line is incomplete is lost", async () => {
  assert.deepEqual(await receive(lines.subarray(0, -1), 7), [...bodies.slice(0, -1), "lost"]);
});

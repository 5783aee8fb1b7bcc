/** A reader of a large change leaves a turn of the event loop to the votes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { LARGE_CHANGE_BYTES } from "../../store/backend.ts";
import { createChangeStream } from "../../store/change-stream.ts";

const READS = {
  forward: (stream) => stream.changes("", 1),
  backward: (stream) =>
    stream.changesBackFrom("0-1", { limit: 1, bytesMax: 1, needsValues: () => true }),
};

for (const [direction, read] of Object.entries(READS))
  test(`a ${direction} read yields twice between receiving a large change and decoding it`, async () => {
    async function eventsOf(bytes: number): Promise<string[]> {
      const events = [];
      const backend = { entries: async () => ({ entries: [new Uint8Array(bytes)], last: 1 }) };
      const codec = { decodeChange: () => events.push("decode") && null };
      const defer = (run) => setImmediate(() => events.push("turn") && run());
      await read(createChangeStream(backend, codec, { session: () => 1, defer }));
      return events;
    }
    assert.deepEqual(await eventsOf(LARGE_CHANGE_BYTES), ["turn", "turn", "decode"]);
    assert.deepEqual(await eventsOf(LARGE_CHANGE_BYTES - 1), ["decode"]);
  });

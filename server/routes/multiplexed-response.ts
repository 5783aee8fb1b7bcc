/** The response stream of `POST /v1/joined`. */
import type { OutgoingHttpHeaders } from "node:http";
import type { FastifyReply } from "fastify";
import { jsonChunks } from "../http/large-json.ts";
import { COUNTED_BYTES_MIN } from "../http/response-budget.ts";

export type ResponseStream = {
  /** Lines that are ready in the same tick are coalesced into one write. */
  add(line: string): void;
  /**
   * Serializes a large line only once the one before it is flushed, and over several turns of the
   * event loop. So a slow client holds one such line in memory, and other requests are served in
   * between.
   */
  addLarge(start: string, json: () => unknown, end: string): Promise<void>;
  end(): void;
};

export function openResponse(reply: FastifyReply, keepsAlive: boolean): ResponseStream {
  reply.hijack();
  const { raw } = reply;
  raw.writeHead(200, {
    ...(reply.getHeaders() as OutgoingHttpHeaders),
    "content-type": "application/x-ndjson",
    "cache-control": "no-store, no-transform",
    "x-accel-buffering": "no",
    ...(keepsAlive ? {} : { connection: "close" }),
  });
  let lines = "";
  let lastLarge = Promise.resolve();
  const send = () => {
    if (lines !== "" && !raw.destroyed) raw.write(offHeap(lines));
    lines = "";
  };
  const flush = (line: string) =>
    new Promise<void>((resolve) => {
      const done = () => {
        raw.off("close", done);
        resolve();
      };
      raw.on("close", done).write(line, done);
    });
  return {
    add(line) {
      if (lines === "") process.nextTick(send);
      lines += line;
    },
    addLarge(start, json, end) {
      lastLarge = lastLarge.then(async () => {
        if (raw.destroyed) return;
        const chunks: Buffer[] = [];
        for await (const chunk of jsonChunks(json())) chunks.push(chunk);
        if (raw.destroyed) return;
        // The parts are written in one turn, so that no other line comes between them.
        for (const part of [start, ...chunks]) raw.write(part);
        await flush(end);
      });
      return lastLarge;
    },
    end() {
      raw.end(offHeap(lines));
      lines = "";
    },
  };
}

/** Text that may wait for its client would fill the heap, at up to six characters for a byte. */
function offHeap(text: string): string | Buffer {
  return text.length < COUNTED_BYTES_MIN ? text : Buffer.from(text);
}

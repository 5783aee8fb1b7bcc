/** The response stream of `POST /v1/joined`. */
import type { OutgoingHttpHeaders } from "node:http";
import type { FastifyReply } from "fastify";
import type { Clock } from "../../proposals/ports.ts";

export type ResponseStream = {
  /** Lines that are ready in the same tick are coalesced into one write. */
  add(line: string): void;
  /**
   * Serializes a large line only once the one before it is flushed, and in a turn of the event loop of its own. So a slow client holds one
   * such line in memory, and other requests are served in between.
   */
  addLarge(serialize: () => string): Promise<void>;
  end(): void;
};

export function openResponse(reply: FastifyReply, clock: Pick<Clock, "sleep">, keepsAlive: boolean): ResponseStream {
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
    if (lines !== "" && !raw.destroyed) raw.write(lines);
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
    addLarge(serialize) {
      lastLarge = lastLarge.then(async () => {
        await clock.sleep(0);
        if (!raw.destroyed) await flush(serialize());
      });
      return lastLarge;
    },
    end() {
      raw.end(lines);
      lines = "";
    },
  };
}

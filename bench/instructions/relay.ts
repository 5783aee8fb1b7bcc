/**
 * A relay between the counted process and Redis, which makes the replies deterministic. The counted
 * process blocks while its commands are executed, so it finds all replies at the next turn of its
 * event loop, however fast Redis is.
 */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { redisPasswords } from "../../cli/dev/redis-files.ts";
import type { Scope } from "../paired/run.ts";
import { DATACENTERS } from "./counted/control.ts";

export type Relay = {
  /** The store of each datacenter. */
  readonly urls: readonly string[];
  /**
   * Waits for this many bytes from each datacenter in all, forwards them, and resolves once the
   * replies are written.
   */
  flush(bytesWritten: readonly number[]): Promise<void>;
};

/**
 * Ends the commands of a flush, so that the relay need not parse them to know when it has all
 * replies.
 */
const MARKER = {
  request: "*2\r\n$4\r\nPING\r\n$7\r\nflushed\r\n",
  reply: Buffer.from("$7\r\nflushed\r\n"),
};

export async function startRelay(scope: Scope, folder: string, redisPath: string): Promise<Relay> {
  const paths = Array.from({ length: DATACENTERS }, (_, index) =>
    join(folder, `store-${index}.sock`),
  );
  const links = await Promise.all(paths.map((path) => startLink(scope, path, redisPath)));
  return {
    urls: paths.map(
      (path, index) => `unix:${path}?db=${index}&username=epoxy&password=${redisPasswords.epoxy}`,
    ),
    async flush(bytesWritten) {
      for (const [index, flush] of links.entries()) await flush(bytesWritten[index] ?? 0);
    },
  };
}

async function startLink(
  scope: Scope,
  path: string,
  redisPath: string,
): Promise<(bytesWritten: number) => Promise<void>> {
  const redis = connect(redisPath);
  const server = createServer().listen(path);
  scope.defer(() => {
    redis.destroy();
    server.close();
  });
  const accepted = once(server, "connection").then(([socket]: Socket[]) => {
    // The counted process resets the connection when it ends.
    socket?.on("error", () => undefined);
    return { client: socket as Socket, commands: collect(socket as Socket) };
  });
  const replies = collect(redis);
  await once(server, "listening");
  let forwarded = 0;
  return async (bytesWritten) => {
    if (bytesWritten === forwarded) return;
    const { client, commands } = await accepted;
    const bytes = await commands(({ length }) => forwarded + length >= bytesWritten);
    forwarded += bytes.length;
    redis.write(Buffer.concat([bytes, Buffer.from(MARKER.request)]));
    const replied = await replies((received) =>
      received.subarray(-MARKER.reply.length).equals(MARKER.reply),
    );
    client.write(replied.subarray(0, -MARKER.reply.length));
  };
}

/** @returns a function that waits until the bytes received are complete, and takes them */
function collect(socket: Socket): (isComplete: (received: Buffer) => boolean) => Promise<Buffer> {
  let received = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
  });
  return async (isComplete) => {
    while (!isComplete(received)) await once(socket, "data");
    const taken = received;
    received = Buffer.alloc(0);
    return taken;
  };
}

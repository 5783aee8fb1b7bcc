/**
 * Bounds HTTP pipelining. A client can send requests without reading the responses, and each unread
 * response takes memory.
 */
import type { Socket } from "node:net";
import type { Guard } from "../access/guards.ts";

/** Ordinary clients do not pipeline: undici and browsers wait for each response. */
const pipelinedMax = 32;

type Connection = { outstanding: number; readonly onResponseClosed: () => void };

/** Closes a connection that has more than `pipelinedMax` outstanding requests. */
export function boundPipelining(): Guard {
  const connections = new WeakMap<Socket, Connection>();
  const track = (socket: Socket): Connection => {
    const connection: Connection = {
      outstanding: 0,
      onResponseClosed: () => void connection.outstanding--,
    };
    connections.set(socket, connection);
    return connection;
  };
  return ({ raw: { socket } }, reply) => {
    const connection = connections.get(socket) ?? track(socket);
    reply.raw.on("close", connection.onResponseClosed);
    if (++connection.outstanding <= pipelinedMax) return;
    // No response is sent, and the following requests in the same packet are dropped too.
    socket.destroy();
    return reply.hijack();
  };
}

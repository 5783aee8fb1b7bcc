/**
 * A minimal HTTP client with one connection and one request in flight, so that the load generator
 * takes little CPU from the cluster.
 */
import { connect, type Socket } from "node:net";

export type RawClient = {
  /** Sends a POST with a JSON body, or a GET without one, and resolves with the whole response. */
  request(path: string, body?: string): Promise<{ readonly status: number; readonly body: string }>;
  close(): void;
};

export function openRawClient(apiUrl: string, token: string | null = null): Promise<RawClient> {
  const { hostname, port, host } = new URL(apiUrl);
  return new Promise((resolve, reject) => {
    const socket = connect({ host: hostname, port: Number(port || 80), noDelay: true });
    socket.once("error", reject);
    socket.once("connect", () => {
      socket.off("error", reject);
      resolve(
        clientOn(
          socket,
          token === null ? `host: ${host}` : `host: ${host}\r\nauthorization: Bearer ${token}`,
        ),
      );
    });
  });
}

function clientOn(socket: Socket, headers: string): RawClient {
  let received = "";
  let settle: {
    resolve: (response: { status: number; body: string }) => void;
    reject: (error: Error) => void;
  } | null = null;
  const fail = (error: Error) => {
    settle?.reject(error);
    settle = null;
  };
  // One byte a character, so that content-length counts characters.
  socket.setEncoding("latin1");
  socket.on("error", fail);
  socket.on("close", () => fail(new Error("the server closed the connection")));
  socket.on("data", (chunk: string) => {
    received += chunk;
    const headEnd = received.indexOf("\r\n\r\n");
    if (headEnd < 0) return;
    const length = /content-length: *(\d+)/i.exec(received.slice(0, headEnd))?.[1];
    if (length === undefined)
      return fail(new Error(`a response without content-length: ${received.slice(0, 200)}`));
    const end = headEnd + 4 + Number(length);
    if (received.length < end) return;
    const response = {
      status: Number(received.slice(9, 12)),
      body: received.slice(headEnd + 4, end),
    };
    received = received.slice(end);
    const waiting = settle;
    settle = null;
    waiting?.resolve(response);
  });
  return {
    request(path, body) {
      if (socket.destroyed) return Promise.reject(new Error("the server closed the connection"));
      socket.write(
        body === undefined
          ? `GET ${path} HTTP/1.1\r\n${headers}\r\n\r\n`
          : `POST ${path} HTTP/1.1\r\n${headers}\r\ncontent-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
      );
      return new Promise((resolve, reject) => {
        settle = { resolve, reject };
      });
    },
    close: () => socket.destroy(),
  };
}

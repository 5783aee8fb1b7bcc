/**
 * A small load balancer: one address for all server processes of a datacenter. Each connection goes
 * to a server that accepts it.
 */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { CommandError } from "../exit.ts";
import { host } from "./layout.ts";

export type Balancer = { close(): void };

/** @throws CommandError if the port cannot be used */
export async function startBalancer(port: number, targets: readonly number[]): Promise<Balancer> {
  const open = new Set<Socket>();
  const keep = (socket: Socket) => {
    open.add(socket);
    // An error on one side closes both connections. The client sees that and retries.
    socket.on("error", () => socket.destroy());
    socket.once("close", () => open.delete(socket));
  };
  let turn = 0;
  const server = createServer({ noDelay: true }, (client) => {
    keep(client);
    turn = (turn + 1) % targets.length;
    passOn(client, [...targets.slice(turn), ...targets.slice(0, turn)], keep);
  });
  server.listen(port, host);
  await once(server, "listening").catch((error: Error) => {
    throw new CommandError(`cannot listen on port ${port}: ${error.message}`);
  });
  return {
    close() {
      server.close();
      for (const socket of open) socket.destroy();
    },
  };
}

/** Forwards the connection to the first server that accepts it. If none does, it is closed. */
function passOn(
  client: Socket,
  [port, ...others]: readonly number[],
  keep: (socket: Socket) => void,
): void {
  if (port === undefined || client.destroyed) return void client.destroy();
  const there = connect({ host, port, noDelay: true });
  const next = () => passOn(client, others, keep);
  there.once("error", next);
  there.once("connect", () => {
    there.off("error", next);
    keep(there);
    there.once("close", () => client.destroy());
    client.once("close", () => there.destroy());
    client.pipe(there);
    there.pipe(client);
  });
}

/**
 * Loopback ports for tests. They are below the ephemeral ports, which the kernel could give to
 * another socket before a server listens, or while it is down.
 */
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { portIsTaken } from "../../cli/dev/processes.ts";

/** Below the ranges of test clusters. */
const firstPort = 12_000;
const portCount = 4_000;
const reserved = new Set<number>();

/**
 * Reserves a port until this process exits; false if another test process has reserved it. The lock
 * is a UDP port, at an offset because Consul listens on both protocols.
 */
export async function reserve(port: number): Promise<boolean> {
  if (reserved.has(port)) return true;
  const socket = createSocket("udp4").unref();
  try {
    await once(socket.bind(port + portCount, "127.0.0.1"), "listening");
    reserved.add(port);
    return true;
  } catch (error) {
    socket.close();
    if (error.code === "EADDRINUSE") return false;
    throw error;
  }
}

/** A port that nobody listens on, and that no other call returns while this process runs. */
export async function freePort(): Promise<number> {
  const start = randomInt(portCount);
  for (let i = 0; i < portCount; i++) {
    const port = firstPort + ((start + i) % portCount);
    if (!reserved.has(port) && (await reserve(port)) && !(await portIsTaken(port))) return port;
  }
  throw new Error(`all ${portCount} ports from ${firstPort} are taken`);
}

export const freePorts = (count: number): Promise<number[]> =>
  Promise.all(Array.from({ length: count }, freePort));

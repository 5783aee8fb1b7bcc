/** The servers that scenario.js talks to, and what it must see. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { startCluster } from "../support/cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";

export type Servers = {
  readonly url: string;
  /** Closes each connection when a request arrives. */
  readonly broken: string;
  /** The API behind a host name and a private CA. A client that uses `fetch` has no option `ca`. */
  readonly tls?: { readonly url: string; readonly ca: string };
  readonly hangTimeoutMs: number;
};

/** Starts a real datacenter. */
export async function startServers(): Promise<{ servers: Servers; stop(): Promise<void> }> {
  const cluster = await startCluster({ datacenters: 1 });
  const { url } = cluster.api(1);
  const ca = await createCa("runtimes");
  const secure = createTlsServer(await issue(ca, ["localhost"]), (socket) =>
    pipeline(socket, connect(Number(new URL(url).port), "127.0.0.1"), socket, () => {}),
  ).listen(0, "localhost");
  const broken = createServer((socket) =>
    socket.on("error", () => {}).once("data", () => socket.destroy()),
  ).listen(0, "127.0.0.1");
  await Promise.all([once(secure, "listening"), once(broken, "listening")]);
  const portOf = (server: typeof broken) => (server.address() as AddressInfo).port;
  return {
    servers: {
      url,
      broken: `http://127.0.0.1:${portOf(broken)}`,
      tls: { url: `https://localhost:${portOf(secure)}`, ca: ca.cert },
      hangTimeoutMs,
    },
    async stop() {
      secure.close();
      broken.close();
      await cluster.end();
    },
  };
}

export const withoutTls = ({ tls: _, ...others }: Servers): Servers => others;

/** The result of the scenario, which is the same for both package names. */
export function expected({ tls }: Servers) {
  const seen = {
    values: ["1", "2"],
    bytes: [0, 255],
    listed: 20,
    watched: "watched",
    cached: "watched",
    lost: "deleted",
    refused: ["preconditionFailed", "RequestError", "NothingHappened"],
    unknown: ["connectionLost", "RequestError", "OutcomeUnknown"],
    failover: 1,
    ...(tls === undefined ? {} : { tls: [2, "unreachable"] }),
  };
  return [seen, seen];
}

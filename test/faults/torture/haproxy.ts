/** HAProxy with the shipped configuration in front of each datacenter's two servers. */
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { caFile, tlsSettings } from "../../../cli/dev/certificates.ts";
import { host, layoutOf, type Size } from "../../../cli/dev/layout.ts";
import { type Api, apiAt, NoResponse, sendOnce } from "../../support/api.ts";
import { freePorts } from "../../support/ports.ts";
import { startHaproxy } from "../../support/proxies.ts";
import { until } from "../../support/wait.ts";

export type Haproxies = {
  /** Waits for the cluster's certificates, and listens for peers on the ports of the relays. */
  start(): Promise<void>;
  endpoints(datacenter: number): Api[];
  /** Trusts the cluster's CA. */
  readonly send: typeof sendOnce;
  stop(): Promise<void>;
};

const CONFIG = new URL("../../../deploy/haproxy/haproxy.cfg", import.meta.url);
const BAD_GATEWAY = 502;

export async function createHaproxies(size: Size, folder: string): Promise<Haproxies> {
  const { datacenters } = layoutOf(size, folder, true);
  const secrets = datacenters[0].tlsFolder as string;
  const apiPorts = await freePorts(datacenters.length);
  const cleanups: (() => unknown)[] = [];
  let ca = "";

  const send: typeof sendOnce = async (url, method, path, options) => {
    const response = await sendOnce(url, method, path, { ...options, ca });
    // HAProxy's own 502 stands for a connection that the server closed before its response.
    if (response.status === BAD_GATEWAY) throw new NoResponse(response.text, true);
    return response;
  };

  return {
    send,
    endpoints: (datacenter) => [apiAt(`https://${host}:${apiPorts[datacenter - 1]}`, send)],
    async start() {
      const { "api-tls-cert": cert, "api-tls-key": key } = tlsSettings(secrets);
      await until("the cluster has its certificates", async () => existsSync(key));
      ca = readFileSync(caFile(secrets), "utf8");
      const files = { "ca.crt": caFile(secrets), "tls.crt": cert, "tls.key": key };
      for (const [name, file] of Object.entries(files)) copyFileSync(file, join(secrets, name));
      const owner = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) };
      for (const [i, { servers }] of datacenters.entries())
        await startHaproxy(owner, apiPorts[i], readFileSync(CONFIG, "utf8"), {
          API_LISTEN: `${host}:${apiPorts[i]}`,
          PEER_LISTEN: `${host}:${servers[0].relayPort}`,
          SERVER_1_API: `${host}:${servers[0].apiPort}`,
          SERVER_1_PEER: `${host}:${servers[0].peerPort}`,
          SERVER_2_API: `${host}:${servers[1].apiPort}`,
          SERVER_2_PEER: `${host}:${servers[1].peerPort}`,
          SECRETS: secrets,
        });
    },
    async stop() {
      await Promise.all(cleanups.map((cleanup) => cleanup()));
    },
  };
}

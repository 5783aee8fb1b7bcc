/** Gateways on real sockets, in front of an in-process cluster that has the guide's tokens. */
import type { TestContext } from "node:test";
import { pino } from "pino";
import { buildGateway, type GatewayOptions } from "../../../consul/gateway.ts";
import { createAgent } from "../../../epoxy-client/src/transport/undici-agent.ts";
import { Secret } from "../../../server/access/secret.ts";
import { steadyRuntime } from "../../support/clients.ts";
import { servedCluster } from "../../support/served-cluster.ts";
import { until } from "../../support/wait.ts";
import { guideTokens, tokenOf } from "./guide.ts";

/** It can write all keys. */
export const gatewayToken = tokenOf("gateway");
export const tokens = [
  { scope: "write" as const, token: new Secret(gatewayToken) },
  ...guideTokens,
];

export async function startGateway(
  t: TestContext,
  endpoints: string[],
  options: Partial<GatewayOptions> = {},
  runtime = steadyRuntime,
) {
  const client = { endpoints, token: gatewayToken };
  const settings = {
    client,
    log: pino({ level: "error" }),
    datacenter: "dc1",
    node: "gateway",
    ...options,
  };
  const { app } = buildGateway(settings, { agent: createAgent(client), runtime });
  const stop = () => {
    // `close` would wait for the connections of programs that still run.
    app.server.on("connection", (socket) => socket.destroy()).closeAllConnections();
    return app.close();
  };
  t.after(stop);
  const address = new URL(await app.listen({ host: "127.0.0.1", port: 0 })).host;
  await until("the gateway is ready", async () => (await app.inject("/readyz")).statusCode === 200);
  return { address, stop };
}

/** @returns the address of one gateway in each of three datacenters */
export async function startGateways(
  t: TestContext,
  options: Partial<GatewayOptions> = {},
): Promise<string[]> {
  const { places } = await servedCluster(t, { tokens });
  return Promise.all(
    places.map(async ({ apiUrl }) => (await startGateway(t, [apiUrl], options)).address),
  );
}

export async function getText(address: string, path: string): Promise<string> {
  return (
    await fetch(`http://${address}${path}`, { headers: { "x-consul-token": gatewayToken } })
  ).text();
}

export function untilQueryBlocks(address: string): Promise<void> {
  return until("a query blocks", async () =>
    /^epoxy_consul_blocked_queries [1-9]/m.test(await getText(address, "/metrics")),
  );
}

/** Traefik with the guide's provider and routes. */
import { once } from "node:events";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { parse, stringify } from "yaml";
import { freePort } from "../../support/ports.ts";
import { gatewayToken, startGateways } from "./gateways.ts";
import { blockWith, tokenOf } from "./guide.ts";
import { createShell, needs } from "./shell.ts";

async function startBackend(t: TestContext, body: string): Promise<string> {
  const server = createServer((_request, response) => response.end(body));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

test(
  "Traefik loads a route, and follows its change and its deletion in other datacenters",
  needs("traefik", "consul"),
  async (t) => {
    const proxy = createShell(t);
    const operator = createShell(t, { CONSUL_HTTP_TOKEN: gatewayToken });
    const addresses = await startGateways(t);
    const routeTo = async (body: string) =>
      operator.paste(
        blockWith("PathPrefix", addresses).replace(/http:\/\/\S+/, await startBackend(t, body)),
      );
    await routeTo("first");

    const address = `127.0.0.1:${await freePort()}`;
    const { providers } = parse(blockWith("rootKey", addresses));
    providers.consul.token = tokenOf("Traefik");
    const global = { checkNewVersion: false, sendAnonymousUsage: false };
    proxy.write("traefik.yml", stringify({ providers, global, entryPoints: { web: { address } } }));
    const traefik = proxy.start("traefik --configfile=traefik.yml");
    const get = () => fetch(`http://${address}/shop`).then((response) => response.text(), String);
    const serves = (body: string) =>
      traefik.waitFor(`Traefik responds with ${body}`, async () => (await get()).trim() === body);

    await serves("first");
    await routeTo("second");
    await serves("second");
    await operator.run(
      `consul kv delete -http-addr=${addresses[1]} -recurse traefik/http/routers/`,
    );
    await serves("404 page not found");
  },
);

/**
 * `node --import tsx examples/reservations/main.ts [N] [PORT]` runs the service of datacenter N on
 * port 7200 + N, or without N those of all three. It needs a running `epoxy dev`, whose first port
 * is PORT (7100 by default).
 */
import { createClient } from "../../epoxy-client/src/client.ts";
import { createService } from "./service.ts";

const [only, port = 7100] = process.argv.slice(2).map(Number);
const numbers = [1, 2, 3];
const serviceUrl = (number: number) => `http://127.0.0.1:${port + 100 + number}`;
const epoxyUrl = (number: number) => `http://127.0.0.1:${port + 10 * number}`;
const datacenters = Object.fromEntries(
  numbers.map((number) => [`dc-${number}`, serviceUrl(number)]),
);

for (const number of only === undefined ? numbers : [only]) {
  const name = `dc-${number}`;
  const others = numbers.filter((each) => each !== number);
  const epoxy = createClient({ endpoints: [number, ...others].map(epoxyUrl) });
  const lease = await epoxy.lease({ ttlMs: 15_000 });
  lease.signal.addEventListener("abort", () => {
    console.error(`${name} has lost its lease, and with it its actors: start it again`);
    process.exit(1);
  });
  createService({ name, datacenters, epoxy, lease }).listen(
    port + 100 + number,
    "127.0.0.1",
    () => {
      console.log(`${name}: ${serviceUrl(number)}, uses Epoxy at ${epoxyUrl(number)}`);
    },
  );
}

/**
 * `node --import tsx examples/reservations/main.ts [N] [PORT] [TTL_MS]` runs the service of
 * datacenter N on port 7200 + N. N = 0 runs the database, and without N this runs the database and
 * three services. It needs a running `epoxy dev`, whose first port is PORT (7100 by default).
 */
import { createClient } from "../../epoxy-client/src/client.ts";
import { createDatabase } from "./database.ts";
import { createHost } from "./host.ts";
import { createService } from "./service.ts";

const [only, port = 7100, ttlMs = 15_000] = process.argv.slice(2).map(Number);
const voters = [1, 2, 3];
const urlOf = (number: number) => `http://127.0.0.1:${port + 100 + number}`;
const epoxyUrl = (number: number) => `http://127.0.0.1:${port + 10 * number}`;
// Datacenter 4 is the learner of `epoxy dev --learners 1`.
const datacenters = Object.fromEntries(
  [...voters, 4].map((number) => [`dc-${number}`, urlOf(number)]),
);

function serviceAt(number: number) {
  const epoxy = createClient({
    endpoints: [...new Set([number, ...voters])].map(epoxyUrl),
    readFromLearners: true,
  });
  const host = createHost({ name: `dc-${number}`, epoxy, ttlMs });
  return createService({ host, datacenters, epoxy, databaseUrl: urlOf(0) });
}

for (const number of only === undefined ? [0, ...voters] : [only]) {
  const server = number === 0 ? createDatabase() : serviceAt(number);
  server.listen(port + 100 + number, "127.0.0.1", () => {
    console.log(`${number === 0 ? "database" : `dc-${number}`}: ${urlOf(number)}`);
  });
}

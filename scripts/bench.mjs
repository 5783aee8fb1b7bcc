// `npm run bench [-- --json]`: sets everything up, then runs bench/throughput.ts.
// `npm run bench -- overload` runs bench/overload.ts, and so on.
import { join } from "node:path";
import { handOver } from "./run-after-setup.mjs";
import { root } from "./setup/run.mjs";
import { setup } from "./setup.mjs";

const withPostgres = ["stores", "capacity", "outage"];
const names = ["overload", "memory", "watchers", "etcd", "instructions", "consul", ...withPostgres];

const given = process.argv.slice(2);
const [first = "", ...rest] = given;
const [name, args] = names.includes(first) ? [first, rest] : ["throughput", given];
await setup({ stores: withPostgres.includes(name) ? ["redis", "postgres"] : ["redis"] });
handOver([
  process.execPath,
  "--import",
  import.meta.resolve("tsx"),
  join(root, "bench", `${name}.ts`),
  ...args,
]);

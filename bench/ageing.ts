/**
 * `npm run bench -- ageing`: compares an aged cluster with a new one that has the same live keys,
 * by the CPU time of each route that reads, a server's start, a backup and a join. Each cluster has
 * one datacenter with a Consul gateway. It needs Linux.
 *   --stores A,B      default redis,postgres
 *   --deletes N       the keys that are written and deleted; default 100000
 *   --leases N        the expired TTLs, and as many locks and Consul sessions; default 2000
 *   --epochs N        default 50
 *   --lists           measures only a list of ten keys behind tombstones, which are written
 *                     straight into the store
 *   --tombstones A,B  their numbers; default 100000,1000000
 *   --cpu-ms N        the CPU time for which each request is repeated; default 1000
 *   --port N          the first of some hundred; default 18700
 */
import { parseStore, type StoreKind, storeTitles } from "../cli/dev/stores.ts";
import { UsageError } from "../cli/exit.ts";
import { table } from "../cli/output.ts";
import { readOptions } from "../scripts/options.mjs";
import { type Age, age } from "./ageing/age.ts";
import { type Settings, startMeasured } from "./ageing/cluster.ts";
import { measureLists } from "./ageing/lists.ts";
import { measureOperations } from "./ageing/operations.ts";
import { runBenchmark, withScope } from "./paired/run.ts";

const options = readOptions(import.meta.url, {
  stores: { type: "string", default: "redis,postgres" },
  deletes: { type: "string", default: "100000" },
  leases: { type: "string", default: "2000" },
  epochs: { type: "string", default: "50" },
  lists: { type: "boolean", default: false },
  tombstones: { type: "string", default: "100000,1000000" },
  "cpu-ms": { type: "string", default: "1000" },
  port: { type: "string", default: "18700" },
});

function countOf(name: string, text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text))
    throw new UsageError(`--${name} must be a positive integer, not "${text}"`);
  return Number(text);
}

async function compare(
  signal: AbortSignal,
  store: StoreKind,
  settings: Settings,
  wanted: Age,
): Promise<void> {
  const measure = (isAged: boolean): Promise<Map<string, number>> =>
    withScope(signal, async (scope) => {
      const measured = await startMeasured(scope, store, settings);
      if (isAged) await age(measured, wanted);
      console.error(`measuring the ${isAged ? "aged" : "new"} cluster`);
      return measureOperations(measured);
    });
  const aged = await measure(true);
  const fresh = await measure(false);
  const rows = [...fresh].map(([name, freshMs]) => {
    const agedMs = aged.get(name) as number;
    return [name, ...[freshMs, agedMs, agedMs / freshMs].map((figure) => figure.toFixed(2))];
  });
  console.log(
    table([`CPU time on ${storeTitles[store]}`, "new, ms", "aged, ms", "ratio"], rows, true),
  );
}

await runBenchmark(async (signal) => {
  const count = (name: "deletes" | "leases" | "epochs" | "cpu-ms" | "port"): number =>
    countOf(name, options[name]);
  const settings: Settings = { port: count("port"), sampleMs: count("cpu-ms") };
  const wanted: Age = {
    deletes: count("deletes"),
    leases: count("leases"),
    epochs: count("epochs"),
  };
  const tombstones = options.tombstones.split(",").map((text) => countOf("tombstones", text));
  for (const store of options.stores.split(",").map(parseStore)) {
    if (options.lists)
      await withScope(signal, async (scope) =>
        measureLists(await startMeasured(scope, store, settings), tombstones),
      );
    else await compare(signal, store, settings, wanted);
  }
});

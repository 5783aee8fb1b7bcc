/**
 * `npm run bench -- consul-lists`: the CPU time of a list of ten keys through the Consul gateway,
 * among many tombstones and among none. It adds up the gateway, the server and Redis of one
 * datacenter, and needs Linux.
 *   --tombstones N,N  default 100000,1000000
 *   --reads N         of each measurement; default 1000
 *   --rounds N        of these; default 5
 *   --port N          the first of some hundred; default 18700
 */
import { hash } from "node:crypto";
import { cpuSecondsOf } from "../cli/bench/process-usage.ts";
import { integer } from "../cli/context.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { type Apis, startApis, value } from "./consul/cluster.ts";
import { writeTombstones } from "./consul/write-tombstones.ts";
import {
  describeHardware,
  describeLoadAverage,
  formatNumber,
  formatSpread,
} from "./paired/report.ts";
import { inTurn, ratios } from "./paired/rounds.ts";
import { runBenchmark, withScope } from "./paired/run.ts";

const LIVE_KEYS = 10;

const options = readOptions(import.meta.url, {
  tombstones: { type: "string", default: "100000,1000000" },
  reads: { type: "string", default: "1000" },
  rounds: { type: "string", default: "5" },
  port: { type: "string", default: "18700" },
});

/** Hashes spread the live keys among the tombstones. */
const keyOf = (prefix: string, number: number): string =>
  prefix + hash("sha256", `${number}`).slice(0, 32);

async function cpuMsPerList(
  { gateway, pids }: Apis,
  prefix: string,
  reads: number,
): Promise<number> {
  const cpuMs = (): number => 1_000 * (cpuSecondsOf(pids, []) ?? Number.NaN);
  const startMs = cpuMs();
  for (let read = 0; read < reads; read++) {
    const { length } = JSON.parse((await gateway("GET", `/v1/kv/${prefix}?recurse`)).text);
    if (length !== LIVE_KEYS)
      throw new Error(`the list of ${prefix} has ${length} keys instead of ${LIVE_KEYS}`);
  }
  return (cpuMs() - startMs) / reads;
}

await runBenchmark((signal) =>
  withScope(signal, async (scope) => {
    const sizes = options.tombstones
      .split(",")
      .map((size) => integer("--tombstones", size, { min: 1, max: 10_000_000 }));
    const reads = integer("--reads", options.reads, { min: 1, max: 100_000 });
    const rounds = integer("--rounds", options.rounds, { min: 1, max: 100 });
    const apis = await startApis(scope, {
      datacenters: 1,
      port: integer("--port", options.port, { min: 1_024, max: 65_000 }),
    });
    const client = createClient({ endpoints: [apis.nativeUrl], timeoutMs: 60_000 });
    scope.defer(() => client.close());
    const cases = [0, ...sizes].map((size, i) => ({
      size,
      prefix: `case${i}/`,
      firstMs: 0,
      repeatedMs: [] as number[],
    }));
    for (const { size, prefix } of cases) {
      await writeTombstones(client, size, (number) => keyOf(prefix, LIVE_KEYS + number));
      for (let number = 0; number < LIVE_KEYS; number++)
        await client.put(keyOf(prefix, number), value);
    }
    for (const each of cases) {
      each.firstMs = await cpuMsPerList(apis, each.prefix, 1);
      // The warm-up.
      await cpuMsPerList(apis, each.prefix, reads);
    }
    for (let round = 0; round < rounds; round++)
      for (const { prefix, repeatedMs } of inTurn(cases, round))
        repeatedMs.push(await cpuMsPerList(apis, prefix, reads));
    console.log(`${describeHardware()}, ${describeLoadAverage()}\n`);
    console.log(
      "| tombstones | first read, CPU ms | repeated read, CPU ms | ratio within a round |\n| ---: | ---: | ---: | ---: |",
    );
    for (const { size, firstMs, repeatedMs } of cases) {
      const ratio = formatSpread(ratios(repeatedMs, cases[0]?.repeatedMs ?? []), 2);
      console.log(
        `| ${formatNumber(size)} | ${formatNumber(firstMs)} | ${formatSpread(repeatedMs, 2)} | ${ratio} |`,
      );
    }
  }),
);

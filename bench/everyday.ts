/**
 * `npm run bench -- everyday`: the time and the memory of everyday commands, on one datacenter with
 * Redis and values of 100 bytes. The commands on a small folder should cost the same at every size,
 * and the memory of none should grow with the number of keys.
 *   --keys N,N  the sizes of the large folder; default 100000,1000000
 *   --port N    default 17900
 *   --import    instead, how many keys a second `epoxy import` and `epoxy export` take with three
 *               datacenters, and the memory of each command. `npm run bench -- import` sets it.
 */
import { once } from "node:events";
import { createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type BenchCluster, startBenchCluster } from "../cli/bench/local-cluster.ts";
import { integer } from "../cli/context.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { describeHardware, formatNumber } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";
import { runEpoxy } from "./run-epoxy.ts";
import { value, writeKeys } from "./write-keys.ts";

/** `prints` is a text that the output must have. */
type Case = { readonly args: string; readonly prints: string };

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "100000,1000000" },
  port: { type: "string", default: "17900" },
  import: { type: "boolean", default: false },
});
const smallKeys = 1_000;
/** Servers that have just started are slower: their code is not compiled yet. */
const warmUpKeys = 100_000;

/**
 * The cases run in this order, on the folders `small` and `large`. Each size has new ones, beside
 * those of the sizes before.
 */
function casesOf(small: string, large: string, keys: number): readonly Case[] {
  const all = keys === 1 ? "1 key" : `${keys} keys`;
  return [
    { args: `cp ${small} ${large}copy/ --prefix`, prints: `${smallKeys} keys copied` },
    { args: `mv ${large}copy/ moved/${small} --prefix`, prints: `${smallKeys} keys moved` },
    { args: `mv ${large} moved/${large} --prefix --dry-run`, prints: `${all} would be moved` },
    { args: `mv ${large} moved/${large} --prefix`, prints: `${all} moved` },
    { args: `list moved/${large} --contains absent --count-only`, prints: "0" },
    { args: `del moved/${large} --prefix`, prints: `${all} deleted` },
    { args: `list moved/${large} --deleted --count-only`, prints: `${keys}` },
    { args: `undelete moved/${large} --prefix`, prints: `${all} restored` },
  ];
}

async function measure(cluster: BenchCluster, { args, prints }: Case): Promise<string> {
  const cpuBefore = cluster.cpuSeconds();
  const serverMiB = Math.max(...cluster.rssMiB());
  let serverPeakMiB = serverMiB;
  const sampling = setInterval(() => {
    serverPeakMiB = Math.max(serverPeakMiB, ...cluster.rssMiB());
  }, 100);
  const { seconds, peakMiB, tail } = await runEpoxy(
    ...args.split(" "),
    "--api",
    cluster.apis[0] as string,
  ).finally(() => clearInterval(sampling));
  if (!tail.includes(prints)) throw new Error(`epoxy ${args} did not print "${prints}": ${tail}`);
  const cpu =
    cpuBefore === null
      ? "unknown"
      : `${formatNumber((cluster.cpuSeconds() ?? 0) - cpuBefore, 1)} s`;
  const memory = `command ${peakMiB} MiB, server ${formatNumber(serverMiB)} to ${formatNumber(serverPeakMiB)} MiB`;
  return `${formatNumber(seconds, 1)} s, CPU of server and Redis ${cpu}, ${memory}`;
}

async function writeExport(file: string, prefix: string, count: number): Promise<void> {
  const out = createWriteStream(file);
  for (let first = 0; first < count; first += 1_000) {
    const lines = Array.from({ length: Math.min(1_000, count - first) }, (_, i) =>
      JSON.stringify({ key: `${prefix}${first + i}`, value }),
    );
    if (!out.write(`${lines.join("\n")}\n`)) await once(out, "drain");
  }
  out.end();
  await once(out, "finish");
}

async function measureImports(
  cluster: BenchCluster,
  folder: string,
  sizes: readonly number[],
): Promise<void> {
  const api = cluster.apis[0] as string;
  const file = join(folder, "keys.jsonl");
  for (const [round, count] of [warmUpKeys, ...sizes].entries()) {
    const prefix = `import/${round}/`;
    await writeExport(file, prefix, count);
    const before = cluster.cpuSeconds();
    const imported = await runEpoxy("import", file, "--api", api);
    const after = cluster.cpuSeconds();
    const cpu =
      before === null || after === null
        ? "unknown"
        : `${Math.round(((after - before) * 1e6) / count)} us`;
    const exported = await runEpoxy("export", prefix, "--api", api);
    if (round === 0) continue;
    const summaries = Object.entries({ import: imported, export: exported }).map(
      ([name, { seconds, peakMiB }]) =>
        `${name} ${Math.round(count / seconds)} a second, ${peakMiB} MiB`,
    );
    console.log(
      `${count} keys: ${summaries.join("; ")}; CPU of servers and Redises ${cpu} a key imported`,
    );
  }
}

await runBenchmark((signal) =>
  withScope(signal, async (scope) => {
    const sizes = options.keys
      .split(",")
      .map((size) => integer("--keys", size, { min: 1, max: 100_000_000 }));
    const port = integer("--port", options.port, { min: 1_024, max: 65_400 });
    console.log(describeHardware());
    const cluster = await scope.acquire(
      startBenchCluster(options.import ? 3 : 1, port),
      (started) => started.stop(),
    );
    if (options.import) {
      const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-import-"));
      return measureImports(cluster, folder, sizes).finally(() =>
        rmSync(folder, { recursive: true }),
      );
    }
    const client = createClient({ endpoints: cluster.apis });
    for (const [round, keys] of sizes.entries()) {
      const small = `small${round}/`;
      const large = `large${round}/`;
      await writeKeys(client, small, 0, smallKeys);
      await writeKeys(client, large, 0, keys);
      for (const each of casesOf(small, large, keys))
        console.log(
          `${formatNumber(keys)} keys, epoxy ${each.args}: ${await measure(cluster, each)}`,
        );
    }
  }),
);

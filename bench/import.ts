/**
 * `npm run bench -- import`: how many keys a second `epoxy import` and `epoxy export` take, with three datacenters on this machine and values
 * of 100 bytes, and the most memory that the command has.
 *   --keys N,N  one import of new keys for each, and its export; default 100000,1000000    --port N  the first of some hundred; default 17900
 */
import { once } from "node:events";
import { createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startBenchCluster } from "../cli/bench/local-cluster.ts";
import { readOptions } from "../scripts/options.mjs";
import { runEpoxy } from "./run-epoxy.ts";

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "100000,1000000" },
  port: { type: "string", default: "17900" },
});
/** Servers that have just started are slower: their code is not compiled yet. */
const warmUpKeys = 100_000;
const value = "v".repeat(100);

async function writeKeys(file: string, prefix: string, count: number): Promise<void> {
  const out = createWriteStream(file);
  for (let first = 0; first < count; first += 1_000) {
    const lines = Array.from({ length: Math.min(1_000, count - first) }, (_, i) => JSON.stringify({ key: `${prefix}${first + i}`, value }));
    if (!out.write(`${lines.join("\n")}\n`)) await once(out, "drain");
  }
  out.end();
  await once(out, "finish");
}

const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-import-"));
const cluster = await startBenchCluster(3, Number(options.port));
try {
  const api = cluster.apis[0] as string;
  const file = join(folder, "keys.jsonl");
  for (const [round, count] of [warmUpKeys, ...options.keys.split(",").map(Number)].entries()) {
    const prefix = `import/${round}/`;
    await writeKeys(file, prefix, count);
    const before = cluster.cpuSeconds();
    const imported = await runEpoxy("import", file, "--api", api);
    const after = cluster.cpuSeconds();
    const cpu = before === null || after === null ? "unknown" : `${Math.round(((after - before) * 1e6) / count)} us`;
    const exported = await runEpoxy("export", prefix, "--api", api);
    if (round === 0) continue;
    const summaries = Object.entries({ import: imported, export: exported }).map(
      ([name, { seconds, peakMiB }]) => `${name} ${Math.round(count / seconds)} a second, ${peakMiB} MiB`,
    );
    console.log(`${count} keys: ${summaries.join("; ")}; CPU of servers and Redises ${cpu} a key imported`);
  }
} finally {
  await cluster.stop();
  rmSync(folder, { recursive: true });
}

/**
 * `npm run bench -- snapshot`: takes a snapshot of a prefix that is being written, and compares it
 * with the change stream. The keys have 24 bytes and the values 256, and are restored into one
 * datacenter. A smaller prefix goes first, as the baseline for memory (Linux only).
 *   --keys N      default 1000000
 *   --rate N      transactions a second, each of which deletes one random key of the prefix and
 *                 writes another; default 100
 *   --stores A,B  default redis,postgres
 *   --port N      the first of 100; default 19700
 */
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { integer } from "../cli/context.ts";
import { apiUrl } from "../cli/dev/layout.ts";
import type { StoreKind } from "../cli/dev/stores.ts";
import { UsageError } from "../cli/exit.ts";
import {
  createClient,
  type FullClient,
  type Snapshot,
  type WireBytes,
} from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { keyOf, value } from "./capacity/data-set.ts";
import { type LoadedCluster, startLoadedCluster } from "./capacity/loaded-cluster.ts";
import { describePeaks, type Peaks, peaksDuring } from "./capacity/peaks.ts";
import { describeHardware, describeLoadAverage, formatNumber } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";

/** `start` is the position before the first write. */
type Run = LoadedCluster & {
  readonly client: FullClient;
  readonly rate: number;
  readonly start: string;
};

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "1000000" },
  rate: { type: "string", default: "100" },
  stores: { type: "string", default: "redis,postgres" },
  port: { type: "string", default: "19700" },
});

function storeOf(name: string): StoreKind {
  if (name === "redis" || name === "postgres") return name;
  throw new UsageError(`--stores takes redis and postgres, not ${JSON.stringify(name)}`);
}

/**
 * An open loop: writes are sent on schedule, however slow the responses.
 * @returns a function that stops it, and counts the writes
 */
function startWrites({ client, rate, keys }: Run): () => Promise<number> {
  const startMs = performance.now();
  const errors: unknown[] = [];
  const writes: Promise<unknown>[] = [];
  const timer = setInterval(() => {
    while (writes.length < ((performance.now() - startMs) * rate) / 1_000) {
      const remove = { kind: "delete", key: keyOf(randomInt(keys)) } as const;
      const set = {
        kind: "set",
        key: keyOf(randomInt(keys)),
        value: String(writes.length),
      } as const;
      writes.push(
        client
          .txn({ checks: [], commands: [remove, set] })
          .catch((error: unknown) => errors.push(error)),
      );
    }
  }, 1_000 / rate);
  return async () => {
    clearInterval(timer);
    await Promise.all(writes);
    if (errors.length > 0) throw errors[0];
    return writes.length;
  };
}

/** Every entry must equal the restored data with the changes up to the snapshot's position. */
async function verify(
  { client, keys, start, signal }: Run,
  { entries, position }: Snapshot,
): Promise<void> {
  const numberOf = (id: string): number => Number(id.split("-").at(-1));
  const changed = new Map<
    WireBytes,
    { readonly value: WireBytes | null; readonly version: number }
  >();
  for await (const batch of client.watchBatches({ after: start, progress: true, signal })) {
    assert.notEqual(batch.event, "gap", "the changes since the start are no longer kept");
    if (batch.event === "batch" && numberOf(batch.id) <= numberOf(position))
      for (const { data } of batch.data) changed.set(data.key, data);
    if (numberOf(batch.id) >= numberOf(position)) break;
  }
  signal.throwIfAborted();
  let index = 0;
  for (let number = 0; number < keys; number++) {
    const key = keyOf(number);
    const wanted = changed.get(key) ?? { value, version: 1 };
    if (wanted.value === null) continue;
    const entry = entries[index++];
    if (entry?.key !== key || entry.value !== wanted.value || entry.version !== wanted.version)
      assert.fail(
        `the snapshot has ${JSON.stringify(entry)} in place of version ${wanted.version} of ${key}`,
      );
  }
  assert.equal(entries.length, index, "the snapshot has too many keys");
}

/** @param digits the prefix selects the keys whose number has at most this many digits */
async function measure(all: Run, digits: number, baseline?: Peaks): Promise<Peaks> {
  const run: Run = { ...all, keys: Math.min(all.keys, 10 ** digits) };
  const { client, cluster, first, signal } = run;
  const startMs = performance.now();
  const stopWrites = startWrites(run);
  const taking = client.snapshot({
    prefix: keyOf(0).slice(0, -digits),
    read: "linearizable",
    signal,
  });
  const peaks = await peaksDuring(
    { "the server": cluster.partsOf(first.number).servers },
    async () => void (await Promise.allSettled([taking])),
  );
  const seconds = (performance.now() - startMs) / 1_000;
  const [snapshot, writes] = await Promise.all([taking, stopWrites()]);
  await verify(run, snapshot);
  console.log(
    `snapshot: ${formatNumber(snapshot.entries.length)} keys in ${formatNumber(seconds, 1)} s under ${formatNumber(writes)} writes, verified`,
  );
  console.log(describePeaks(peaks, baseline));
  return peaks;
}

await runBenchmark(async (signal) => {
  // More would exceed the client's default limit.
  const keys = integer("--keys", options.keys, { min: 100, max: 1_300_000 });
  const rate = integer("--rate", options.rate, { min: 1, max: 10_000 });
  const port = integer("--port", options.port, { min: 1_024, max: 65_400 });
  const stores = options.stores.split(",").map(storeOf);
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  for (const store of stores)
    await withScope(signal, async (scope) => {
      console.log(`\n${store}, ${formatNumber(keys)} keys`);
      const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-"));
      scope.defer(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
      const loaded = await startLoadedCluster(scope, { keys, folder, port, store });
      const client = createClient({ endpoints: [apiUrl(loaded.first)], timeoutMs: 60_000 });
      scope.defer(() => client.close());
      const run: Run = {
        ...loaded,
        client,
        rate,
        start: (await client.snapshot({ prefix: "unused/" })).position,
      };
      const digits = String(keys - 1).length;
      await measure(run, digits, await measure(run, digits - 1));
    });
  console.log(
    `\npeak memory of the client: ${formatNumber(process.resourceUsage().maxRSS / 1_024)} MiB`,
  );
});

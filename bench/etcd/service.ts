/**
 * A Node.js service that writes through a client library, with many calls in flight, or takes
 * locks. It stays up between runs, so that its compiled code stays warm. Its argument is the folder
 * from which it resolves the library, and it speaks the protocol of go/main.go.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import type { createClient } from "../../epoxy-client/src/client.ts";
import { quantile } from "../../sim/lab/quantile.ts";
import type { Load, Measured } from "./load.ts";
import { runLocks } from "./service-locks.ts";

type Writer = { write(key: string): PromiseLike<unknown>; close(): unknown };
type Etcd3 = new (options: {
  hosts: readonly string[];
}) => { put(key: string): { value(value: string): PromiseLike<unknown> }; close(): void };

const value = "v".repeat(64);
const failureBackoffMs = 10;
/** Only guards against a hang. */
const hangTimeoutMs = 180_000;
const requireLibrary = createRequire(join(process.argv[2] ?? "", "package.json"));
let written = 0;

/**
 * Each library has its default settings. Both get only the first endpoint, which is etcd's leader.
 */
async function connect({ store, endpoints }: Load): Promise<Writer> {
  if (store === "etcd") {
    const client = new (requireLibrary("etcd3") as { Etcd3: Etcd3 }).Etcd3({
      hosts: endpoints.slice(0, 1),
    });
    return { write: (key) => client.put(key).value(value), close: () => client.close() };
  }
  const library = await importEpoxy();
  const client = library.createClient({ endpoints: endpoints.slice(0, 1) });
  return { write: (key) => client.put(key, value), close: () => client.close() };
}

function importEpoxy(): Promise<{ createClient: typeof createClient }> {
  return import(pathToFileURL(requireLibrary.resolve("epoxy/client")).href);
}

async function run(load: Load): Promise<Measured> {
  if (load.operation === "write") return runWrites(load);
  const library = await importEpoxy();
  return runLocks(
    load,
    (endpoint) => library.createClient({ endpoints: [endpoint] }),
    (event) => emit({ event }),
  );
}

async function runWrites(load: Load): Promise<Measured> {
  const writer = await connect(load);
  const latenciesMs: number[] = [];
  const failures = { failed: 0, firstError: "" };
  let remaining = "count" in load ? load.count : Number.POSITIVE_INFINITY;
  let isMeasuring = false;

  async function write(): Promise<void> {
    const key = `node${(written++).toString(16).padStart(12, "0")}`;
    for (const beganMs = performance.now(); ; await sleep(failureBackoffMs)) {
      try {
        await writer.write(key);
        if (isMeasuring) latenciesMs.push(performance.now() - beganMs);
        return;
      } catch (error) {
        if (failures.failed++ === 0) failures.firstError = String(error);
        if (performance.now() - beganMs > hangTimeoutMs) throw error;
      }
    }
  }
  async function loop(): Promise<void> {
    while (remaining-- > 0) await write();
  }
  const startAll = (act: () => Promise<void>) =>
    Promise.all(Array.from({ length: load.clients }, act));

  if ("seconds" in load) await startAll(write);
  const loops = startAll(loop);
  const pause = (seconds: number) => Promise.race([loops, sleep(1_000 * seconds)]);
  if ("seconds" in load) await pause(load.rampSeconds);
  const beganMs = performance.now();
  isMeasuring = true;
  emit({ event: "begin" });
  await ("seconds" in load ? pause(load.seconds) : loops);
  while (latenciesMs.length === 0) await pause(0.001);
  const seconds = (performance.now() - beganMs) / 1_000;
  isMeasuring = false;
  emit({ event: "end" });
  remaining = 0;
  await loops;
  await writer.close();
  latenciesMs.sort((a, b) => a - b);
  const p50Ms = quantile(latenciesMs, 0.5);
  const p99Ms = quantile(latenciesMs, 0.99);
  return { requests: latenciesMs.length, p50Ms, p99Ms, seconds, ...failures, endpoints: [] };
}

function emit(message: object): void {
  console.log(JSON.stringify(message));
}

// Also in the middle of a run, so that the process ends with its parent.
process.stdin.once("end", () => process.exit());
for await (const line of createInterface({ input: process.stdin })) {
  await run(JSON.parse(line) as Load).then(
    (result) => emit({ result }),
    (error) => emit({ error: String(error) }),
  );
}

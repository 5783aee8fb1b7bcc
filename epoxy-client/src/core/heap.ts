/**
 * Tells a call that collects data when to fail, because V8 aborts a process whose heap is full.
 * Bundles for browsers have heap-browser.ts instead.
 */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { resourceLimits } from "node:worker_threads";

/** `heldBytes` estimates what the call has collected, and `neededBytes` what it needs to finish. */
export type Collected = { heldBytes(): number; readonly neededBytes: number };

const MIB = 2 ** 20;
/**
 * Shares of the limit. The heap's usage includes garbage, so above `collect` a garbage collection
 * finds the live data, and only that is compared with `full`. The gap keeps these collections rare.
 * A call that holds less than `held` is not what fills the heap, and is left to finish.
 */
const shares = { collect: 0.92, full: 0.85, held: 1 / 16 };

/** Bun and Deno implement only parts of these modules. */
const isNode = !("bun" in process.versions || "deno" in process.versions);

let limitBytes: number | undefined;

/** @returns the heap's limit in MiB if the call would exhaust it, and otherwise null */
export function exhaustedHeapMib({ heldBytes, neededBytes }: Collected): number | null {
  if (!isNode) return null;
  const limit = heapLimitBytes();
  const share = () => (getHeapStatistics().used_heap_size + neededBytes) / limit;
  if (share() <= shares.collect || heldBytes() + neededBytes < shares.held * limit) return null;
  collectGarbage();
  return share() > shares.full ? Math.round(limit / MIB) : null;
}

/**
 * The limit of the old generation, which holds all lasting data. V8 reports only its sum with that
 * of the young generation, which has three semi-spaces: by default at most 64 MiB each, and a 32nd
 * of the old generation.
 */
export function heapLimitBytes(): number {
  if (limitBytes !== undefined) return limitBytes;
  const total = getHeapStatistics().heap_size_limit;
  const semiSpace = flagOf("max-semi-space-size") * MIB || Math.min(64 * MIB, total / 35);
  // A program may set NODE_OPTIONS after its start, as dotenv does. Such a flag has no effect, and
  // is recognized if it leaves more of the total than twice the largest young generation.
  const flagMib = flagOf("max-old-space-size");
  const isInEffect = total - flagMib * MIB <= 6 * Math.max(semiSpace, 64 * MIB);
  const oldMib = (isInEffect && flagMib) || resourceLimits.maxOldGenerationSizeMb;
  limitBytes = oldMib && oldMib * MIB < total ? oldMib * MIB : total - 3 * semiSpace;
  return limitBytes;
}

/** The last value of a flag of V8, or 0. */
function flagOf(name: string): number {
  const words = [...(process.env["NODE_OPTIONS"] ?? "").split(/[\s"]+/), ...process.execArgv];
  const flag = words.findLast((word) => word.replaceAll("_", "-").startsWith(`--${name}=`));
  return Number(flag?.slice(name.length + 3)) || 0;
}

/** The flag affects only contexts that are created while it is set. */
function collectGarbage(): void {
  let collect = globalThis.gc;
  if (collect === undefined) {
    setFlagsFromString("--expose-gc");
    try {
      collect = runInNewContext("gc") as NodeJS.GCFunction;
    } finally {
      setFlagsFromString("--no-expose-gc");
    }
  }
  collect();
}

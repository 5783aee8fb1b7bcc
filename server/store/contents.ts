/** What fills the store, in estimated bytes. */
import type { DatabaseStore, SampledContents } from "../../proposals/store/database.ts";
import type { StoreContents } from "../telemetry/outlook.ts";
import { type SamplerDeps, startSampler } from "./sampler.ts";

/** A sample is reused until the size of the store has changed by this share, or it has this age. So an idle store is rarely sampled. */
const CHANGED_SHARE = 0.01;
const CHANGED_BYTES_MIN = 256 * 1024;
const AGE_MS_MAX = 10 * 60_000;

type Sources = {
  readonly store: Pick<DatabaseStore, "usage" | "sampleContents">;
  /** The last measurements, from memory. */
  readonly usedBytes: () => number | null;
  readonly tombstoneBytes: () => number | null;
};
type Sample = { readonly atMs: number; readonly usedBytes: number; readonly contents: SampledContents };

/** @returns a function that returns the last estimate, or null before the first */
export function startContentsSampler(deps: SamplerDeps, { store, usedBytes, tombstoneBytes }: Sources): () => StoreContents | null {
  let last: Sample | null = null;
  const isCurrent = (sample: Sample) =>
    deps.clock.monotonicMs() - sample.atMs < AGE_MS_MAX &&
    Math.abs((usedBytes() ?? 0) - sample.usedBytes) < Math.max(CHANGED_SHARE * sample.usedBytes, CHANGED_BYTES_MIN);
  const measure = async (): Promise<Sample> => {
    if (last === null || !isCurrent(last))
      last = { atMs: deps.clock.monotonicMs(), usedBytes: (await store.usage()).usedBytes, contents: await store.sampleContents() };
    return last;
  };
  const latest = startSampler(deps, { what: "the contents of the store", isScan: true, measure });
  return () => {
    const sample = latest();
    return sample === null ? null : withValues(sample, tombstoneBytes());
  };
}

/** The sizes of values differ by six orders of magnitude, so a sample could miss the few that fill the store. */
function withValues({ usedBytes, contents }: Sample, tombstones: number | null): StoreContents {
  const parts = Object.entries({ ...(tombstones === null ? {} : { tombstones }), ...contents });
  const sum = parts.reduce((total, [, bytes]) => total + bytes, 0);
  const scale = sum > usedBytes ? usedBytes / sum : 1;
  const scaled = Object.fromEntries(parts.map(([name, bytes]) => [name, Math.round(scale * bytes)])) as SampledContents;
  return { values: Math.max(0, Math.round(usedBytes - sum)), ...scaled };
}

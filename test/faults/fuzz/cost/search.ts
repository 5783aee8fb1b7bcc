/**
 * Grows each field of a target's inputs, and looks for a cost that grows faster than the input and
 * the response.
 */
import { LARGE_KEY } from "./datacenter.ts";
import { type Cost, measure } from "./measure.ts";
import {
  fieldsOf,
  type Path,
  PROBE_SIZE,
  replaced,
  type Shape,
  shapesOf,
  textShape,
  textShapes,
  unknownFields,
  wrongTypes,
} from "./shapes.ts";

export type Outcome = {
  readonly outputBytes: number;
  /** "refused": the response is only an error message. "crashed": an unexpected error. */
  readonly kind: "served" | "refused" | "crashed";
};
export type Prepared = { readonly inputBytes: number; run(): Promise<Outcome> };
export type Target = {
  readonly name: string;
  /** Valid inputs, as plain data. */
  readonly seeds: readonly unknown[];
  /**
   * How the field is encoded. Only JSON can have another type. "binary": its text is not parsed.
   * "fixed": it is not grown.
   */
  encodingOf(path: Path): "json" | "text" | "binary" | "fixed";
  /**
   * Encodes the input and restores the state, which is not measured. Null if the input cannot be
   * sent.
   */
  prepare(input: unknown): Promise<Prepared | null>;
};
export type Report = {
  readonly target: string;
  runs: number;
  blockMs: number;
  blockedBy: string;
  readonly findings: string[];
};
type Sample = Cost & Outcome & { readonly bytes: number };

const MiB = 2 ** 20;
/** Shorter times are mostly noise. */
const NOISE_MS = 40;
/** The resolution of a thread's CPU time: one scheduler tick at 250 Hz. */
const TICK_MS = 4;
/** Work that is faster than this is not examined for its growth. */
const LINEAR_MS_PER_MIB = 50;
/**
 * A cost is compared with that of an eighth of the size. Linear work is then 8 times cheaper, and
 * quadratic work 64 times.
 */
const SHRINK = 8;
/**
 * Linear work can cost three times as much for each byte once it outgrows the CPU's caches and the
 * allocator's free pages.
 */
const GROWTH_MAX = 4;
/**
 * Any request may load a few dozen values. The allowance for each byte covers many small commands,
 * which are the dearest input.
 */
const ALLOCATED_MAX = { base: 192 * MiB, perByte: 2_000 };
const ERROR_BYTES_MAX = 8 * 1024;
export const SLOW_BLOCK_MS = 250;
/** A suspicious cost counts only if the cheapest of this many runs has it. */
const REPEATS = 3;

/**
 * @param quick stops at inputs of some kilobytes and lists of 64, and tries fewer shapes of text in
 *   JSON
 */
export async function search(target: Target, quick = false): Promise<Report> {
  const report: Report = { target: target.name, runs: 0, blockMs: 0, blockedBy: "", findings: [] };
  const seen = new Set<string>();
  for (const seed of target.seeds)
    for (const [path, value] of fieldsOf(seed)) {
      const encoding = target.encodingOf(path);
      // Seeds share most of their fields. A list is grown once for each kind of element.
      const name = `${path.findLast((step) => typeof step === "string")} ${encoding} ${Array.isArray(value) ? kindsIn(value) : typeof value}`;
      if (encoding === "fixed" || seen.has(name)) continue;
      seen.add(name);
      const field = { target, report, seed, path };
      const shapes = [
        ...shapesOf(value),
        ...(encoding === "binary" ? [] : unknownFields(value)),
        ...(encoding === "json" ? wrongTypes : []),
      ];
      if (typeof value === "string") {
        shapes.push(textShape("", "\0"), textShape("", "é"));
        const isProbed = encoding === "text" || (encoding === "json" && !quick);
        shapes.push(
          isProbed
            ? await dearest(
                field,
                textShapes(encoding === "text" ? ["", value, ",", '"'] : [value]),
              )
            : textShape(value, "a"),
        );
      }
      for (const shape of shapes)
        await climb(
          field,
          shape,
          quick ? shape.sizes.filter((size) => size <= 64 || size === PROBE_SIZE) : shape.sizes,
        );
    }
  return report;
}

type Field = {
  readonly target: Target;
  readonly report: Report;
  readonly seed: unknown;
  readonly path: Path;
};

function kindsIn(list: readonly unknown[]): string {
  const kinds = [...fieldsOf(list.at(-1))].flatMap(([path, value]) =>
    path.at(-1) === "kind" || value === LARGE_KEY ? [value] : [],
  );
  return `list of ${kinds.includes(LARGE_KEY) ? "large " : ""}${kinds.find((kind) => kind !== LARGE_KEY)}`;
}

/** The least of each figure in these runs and in an earlier sample. */
async function sample(
  { target, report, seed, path }: Field,
  shape: Shape,
  size: number,
  runs = 1,
  earlier?: Sample,
) {
  let best: Sample | null = earlier ?? null;
  for (let run = 0; run < runs; run++) {
    const prepared = await target.prepare(replaced(seed, path, shape.grow(size)));
    if (prepared === null) return null;
    report.runs++;
    const { result, ...cost } = await measure(prepared.run);
    const least = (figure: keyof Cost) => Math.min(cost[figure], best?.[figure] ?? cost[figure]);
    const bytes = prepared.inputBytes + result.outputBytes;
    best = {
      ...result,
      bytes,
      cpuMs: least("cpuMs"),
      blockMs: least("blockMs"),
      allocatedBytes: least("allocatedBytes"),
    };
  }
  return best;
}

/** The shape that takes the longest at a moderate size. */
async function dearest(field: Field, shapes: readonly Shape[]): Promise<Shape> {
  let found = { shape: shapes[0] as Shape, cpuMs: 0 };
  for (const shape of shapes) {
    const cpuMsOf = async (runs: number) =>
      (await sample(field, shape, PROBE_SIZE, runs))?.cpuMs ?? 0;
    const first = await cpuMsOf(1);
    const cpuMs = first > found.cpuMs ? Math.min(first, await cpuMsOf(1)) : 0;
    if (cpuMs > found.cpuMs) found = { shape, cpuMs };
  }
  return found.shape;
}

/** Stops at the first finding, since the next size may take hours. */
async function climb(field: Field, shape: Shape, sizes: readonly number[]): Promise<void> {
  const { report, path } = field;
  let isRefused = false;
  for (const size of sizes) {
    // Beyond the field's limit, only the largest sizes show whether it is checked before the work.
    if (isRefused && size !== PROBE_SIZE && size !== sizes.at(-1)) continue;
    let found = await sample(field, shape, size);
    if (found === null) return;
    isRefused = found.kind === "refused";
    const smaller = (runs: number, earlier?: Sample) =>
      sample(field, shape, Math.ceil(size / SHRINK), runs, earlier);
    let problem = problemOf(
      found,
      found.cpuMs > NOISE_MS + (LINEAR_MS_PER_MIB * found.bytes) / MiB ? await smaller(2) : null,
    );
    if (problem !== null) {
      // The two sizes take turns, because the speed of a shared CPU can change between two series.
      let small: Sample | null = null;
      for (let run = 0; run < REPEATS; run++) {
        found = (await sample(field, shape, size, 1, found)) ?? found;
        small = await smaller(1, small);
      }
      problem = problemOf(found, small);
    } else if (found.blockMs > Math.max(SLOW_BLOCK_MS, report.blockMs)) {
      // The first run may have included compilation, or the collection of earlier garbage.
      found = (await sample(field, shape, size)) ?? found;
    }
    const where = `${path.join(".")}: ${shape.name}, size ${size}`;
    if (found.blockMs > report.blockMs)
      Object.assign(report, { blockMs: found.blockMs, blockedBy: where });
    if (problem !== null) return void report.findings.push(`${where}: ${problem}`);
  }
}

function problemOf(found: Sample, smaller: Sample | null): string | null {
  const { kind, bytes, outputBytes, cpuMs, allocatedBytes } = found;
  if (kind === "crashed") return "an unexpected error";
  if (kind === "refused" && outputBytes > ERROR_BYTES_MAX)
    return `an error of ${outputBytes} bytes`;
  if (
    allocatedBytes >
    ALLOCATED_MAX.base + ALLOCATED_MAX.perByte * Math.min(bytes, MiB) + 100 * bytes
  )
    return `${Math.round(allocatedBytes / MiB)} MiB and ${Math.round(cpuMs)} ms for ${bytes} bytes of input and response`;
  if (smaller === null || smaller.kind !== kind || cpuMs <= NOISE_MS) return null;
  const growth = cpuMs / Math.max(TICK_MS, smaller.cpuMs);
  if (growth <= GROWTH_MAX * Math.max(SHRINK, bytes / smaller.bytes)) return null;
  return `superlinear: ${Math.round(cpuMs)} ms for ${bytes} bytes, but ${smaller.cpuMs.toFixed(1)} ms for ${smaller.bytes}`;
}

/** The options of the comparison with etcd. */
import { join, resolve } from "node:path";
import { integer, numberOf } from "../../cli/context.ts";
import { UsageError } from "../../cli/exit.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { regionParts } from "./network.ts";
import { type Part, parts, type WarmUpCounts } from "./workloads.ts";

export type Settings = {
  readonly parts: readonly Part[];
  /**
   * Not null if only the reads under a write load, or only the writes of 16 clients a region, are
   * measured.
   */
  readonly only: "reads" | "tail" | null;
  readonly baseline: string | null;
  readonly pairs: number;
  readonly seconds: number;
  readonly warmUp: WarmUpCounts;
  readonly out: string;
  readonly from: string | null;
  readonly port: number;
};
type Options = { readonly [Name in keyof typeof optionTypes]?: string | undefined };

const text = { type: "string" } as const;
export const optionTypes = {
  parts: text,
  only: text,
  baseline: text,
  pairs: text,
  seconds: text,
  "warmup-writes": text,
  "warmup-single": text,
  out: text,
  from: text,
  port: text,
};
const countRange = { min: 1, max: 10_000_000 };

/** @throws UsageError */
export function settingsOf(options: Options): Settings {
  const other = Object.keys(options).find((name) => name !== "from");
  if (options.from !== undefined && other !== undefined)
    throw new UsageError(`--from measures nothing: leave out --${other}`);
  const time = new Date().toISOString().slice(0, 19).replaceAll(":", "");
  const only = onlyOf(options);
  const defaults = {
    ...(only === null ? { parts, pairs: "5" } : { parts: regionParts, pairs: "3" }),
    writes: only === "reads" ? "5000" : "100000",
  };
  const chosen = partsOf(options.parts ?? defaults.parts.join(","));
  // The load during a loss is light, so it does not need fully optimized code.
  const warmUp =
    chosen.join() === "loss"
      ? { writes: "5000", single: "3000" }
      : { writes: defaults.writes, single: "20000" };
  return {
    parts: chosen,
    only,
    baseline: options.baseline ?? null,
    pairs: integer("--pairs", options.pairs ?? defaults.pairs, { min: 1, max: 100 }),
    seconds: numberOf("--seconds", options.seconds ?? "10", 0.1, 600),
    warmUp: {
      writes: integer("--warmup-writes", options["warmup-writes"] ?? warmUp.writes, countRange),
      single:
        only !== null
          ? 0
          : integer("--warmup-single", options["warmup-single"] ?? warmUp.single, countRange),
    },
    out: jsonFile("--out", options.out ?? join(packageRoot, ".epoxy", `etcd-${time}.json`)),
    from: options.from === undefined ? null : jsonFile("--from", options.from),
    port: integer("--port", options.port ?? "16100", { min: 1_024, max: 65_000 }),
  };
}

function onlyOf({ only, parts = "", "warmup-single": single }: Options): Settings["only"] {
  if (only === undefined) return null;
  if (only !== "reads" && only !== "tail")
    throw new UsageError(`--only takes reads or tail, not ${JSON.stringify(only)}`);
  if (parts.split(",").includes("machine"))
    throw new UsageError(`--only ${only} measures across regions: leave machine out of --parts`);
  if (parts.split(",").includes("loss"))
    throw new UsageError(`--only ${only} loses no region: leave loss out of --parts`);
  const other = ["locks", "contention", "disks"].find((part) => parts.split(",").includes(part));
  if (other !== undefined)
    throw new UsageError(`--only ${only} has its own workloads: leave ${other} out of --parts`);
  if (single !== undefined)
    throw new UsageError(`--only ${only} has no single writers: leave out --warmup-single`);
  return only;
}

function partsOf(list: string): Part[] {
  const names = list.split(",");
  const unknown = names.find((name) => !parts.some((part) => part === name));
  if (unknown !== undefined)
    throw new UsageError(
      `--parts has no part ${JSON.stringify(unknown)}: choose from ${parts.join(", ")}`,
    );
  return parts.filter((part) => names.includes(part));
}

function jsonFile(option: string, path: string): string {
  if (!path.endsWith(".json"))
    throw new UsageError(`${option} must name a .json file, not ${JSON.stringify(path)}`);
  return resolve(path);
}

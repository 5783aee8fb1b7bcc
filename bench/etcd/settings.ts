/** The options of the comparison with etcd. */
import { join, resolve } from "node:path";
import { integer, numberOf } from "../../cli/context.ts";
import type { StoreKind } from "../../cli/dev/stores.ts";
import { UsageError } from "../../cli/exit.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { regionParts } from "./network.ts";
import { widthRows } from "./width-rows.ts";
import { type Part, parts, type WarmUpCounts } from "./workloads.ts";

export type Settings = {
  readonly parts: readonly Part[];
  /**
   * Not null if only the reads under a write load, or only the writes of 16 clients a region, are
   * measured.
   */
  readonly only: "reads" | "tail" | null;
  /** The rows of the part `width`, and the numbers of keys with which it runs. */
  readonly rows: readonly string[];
  readonly keys: readonly number[];
  readonly store: StoreKind;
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
  rows: text,
  keys: text,
  store: text,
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
/** The load of these parts is mostly light, so they do not need fully optimized code. */
const warmUpAlone: Readonly<Record<string, { writes: string; single: string }>> = {
  loss: { writes: "5000", single: "3000" },
  width: { writes: "5000", single: "500" },
};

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
  const chosen = chosenOf("part", parts, options.parts ?? defaults.parts.join(","));
  const warmUp = warmUpAlone[chosen.join()] ?? { writes: defaults.writes, single: "20000" };
  return {
    parts: chosen,
    only,
    ...widthOf(options, chosen),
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
  const other = ["locks", "contention", "disks", "width"].find((part) =>
    parts.split(",").includes(part),
  );
  if (other !== undefined)
    throw new UsageError(`--only ${only} has its own workloads: leave ${other} out of --parts`);
  if (single !== undefined)
    throw new UsageError(`--only ${only} has no single writers: leave out --warmup-single`);
  return only;
}

function widthOf(
  options: Options,
  chosen: readonly Part[],
): Pick<Settings, "rows" | "keys" | "store"> {
  const given = (["rows", "keys", "store"] as const).find((name) => options[name] !== undefined);
  if (given !== undefined && chosen.join() !== "width")
    throw new UsageError(`--${given} applies only to the part width: give --parts width`);
  const ids = widthRows.map(({ id }) => id);
  const { rows = ids.join(), keys = "1000,100000", store = "redis" } = options;
  if (store !== "redis" && store !== "postgres")
    throw new UsageError(`--store takes redis or postgres, not ${JSON.stringify(store)}`);
  const sizes = keys.split(",").map((each) => integer("--keys", each, { min: 1, max: 1_000_000 }));
  return { rows: chosenOf("row", ids, rows), keys: [...new Set(sizes)], store };
}

/** @returns the names of the list, in the order of `all` */
function chosenOf<Name extends string>(
  kind: "part" | "row",
  all: readonly Name[],
  list: string,
): Name[] {
  const names = list.split(",");
  const unknown = names.find((name) => !all.some((each) => each === name));
  if (unknown !== undefined)
    throw new UsageError(
      `--${kind}s has no ${kind} ${JSON.stringify(unknown)}: choose from ${all.join(", ")}`,
    );
  return all.filter((each) => names.includes(each));
}

function jsonFile(option: string, path: string): string {
  if (!path.endsWith(".json"))
    throw new UsageError(`${option} must name a .json file, not ${JSON.stringify(path)}`);
  return resolve(path);
}

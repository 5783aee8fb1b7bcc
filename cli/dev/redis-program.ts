/**
 * Chooses a Redis or Valkey that can read a data directory. Each refuses a newer RDB format, and
 * their formats diverge after Redis 7.2.
 */
import { join } from "node:path";
import { findRedis, outputOf, redisCandidates } from "../../scripts/tools.mjs";
import { CommandError } from "../exit.ts";
import { headOf } from "./file-head.ts";

/** The oldest version of each product that reads a format. */
type Readers = { readonly Redis?: string; readonly Valkey?: string };

/** By the first nine bytes of an RDB file. */
const readersOfFormat: Readonly<Record<string, Readers>> = {
  REDIS0010: { Redis: "7.0", Valkey: "7.2" },
  REDIS0011: { Redis: "7.2", Valkey: "7.2" },
  REDIS0012: { Redis: "7.4" },
  REDIS0013: { Redis: "8.6" },
  VALKEY080: { Valkey: "9.0" },
};

/**
 * The preferred program among those that can read `data`. null: there is neither data nor a
 * program.
 *
 * @throws CommandError with the version that the data needs
 */
export function redisProgramFor(data: string): string | null {
  const readers = readersOf(data);
  if (readers === null) return findRedis();
  const unfit: string[] = [];
  for (const path of redisCandidates()) {
    const output = outputOf(path, "--version") ?? "";
    // Valkey 7.2 does not print its name.
    const product = output.startsWith("Redis") ? "Redis" : "Valkey";
    const version = /\bv=([\d.]+)/.exec(output)?.[1];
    if (version === undefined) continue;
    const oldest = readers[product];
    if (oldest !== undefined && version.localeCompare(oldest, "en", { numeric: true }) >= 0)
      return path;
    unfit.push(
      `\n${path} is ${product} ${version}, which cannot read that format. Do not repair the files with it.`,
    );
  }
  const needed = Object.entries(readers).map(
    ([product, version]) => `${product} ${version} or newer`,
  );
  throw new CommandError(
    `the data in ${data} needs ${needed.join(", or ")}: install it on PATH, or choose another --data folder${unfit.join("")}`,
  );
}

/**
 * Only the base of the append-only file is in RDB format. null: there is none, or its header is
 * corrupt, which Redis reports itself.
 */
function readersOf(data: string): Readers | null {
  const folder = join(data, "appendonlydir");
  const base = /^file (\S+) seq \d+ type b\b/m.exec(
    headOf(join(folder, "appendonly.aof.manifest")),
  )?.[1];
  const head = base === undefined ? "" : headOf(join(folder, base));
  // The format is followed by the version that wrote the file, which also reads a format that is
  // newer than the table.
  const [, format, writer, version] =
    /^(REDIS\d{4}|VALKEY\d{3})..(redis|valkey)-ver.(\d+\.\d+)/s.exec(head) ?? [];
  if (format === undefined || version === undefined) return null;
  return readersOfFormat[format] ?? (writer === "redis" ? { Redis: version } : { Valkey: version });
}

// Decides from a command line which databases the set-up must provide. The command itself checks
// its options later.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

/**
 * The stores of `epoxy dev`: those that the folder in `--data` remembers, else those in `--store`,
 * else Redis.
 *
 * @param {readonly string[]} args
 * @returns {string[]}
 */
export function storesOfDev(args) {
  const { store, data } = optionsIn(args);
  const remembered = data === undefined ? null : rememberedIn(data);
  // A --store that contradicts the folder is refused, so it needs no program.
  return remembered ?? store?.split(",") ?? ["redis"];
}

/**
 * The stores of a campaign or a benchmark: Redis, and PostgreSQL if `--store` selects it or a mix
 * of both.
 *
 * @param {readonly string[]} args
 */
export function storesOfProgram(args) {
  return /postgres|mixed|both/.test(optionsIn(args).store ?? "")
    ? ["redis", "postgres"]
    : ["redis"];
}

/** @param {readonly string[]} args */
function optionsIn(args) {
  const { values } = parseArgs({
    args: [...args],
    options: { store: { type: "string" }, data: { type: "string" } },
    strict: false,
  });
  /** @param {unknown} value */
  const text = (value) => (typeof value === "string" ? value : undefined);
  return { store: text(values.store), data: text(values.data) };
}

/**
 * @param {string} folder
 * @returns {string[] | null} null: it holds no cluster
 */
function rememberedIn(folder) {
  try {
    const { stores } = JSON.parse(readFileSync(join(folder, "dev.json"), "utf8"));
    return Array.isArray(stores) ? stores : ["redis"];
  } catch {
    return null;
  }
}

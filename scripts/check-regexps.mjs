// Rejects regular expressions whose matching time can grow faster than their input. It checks the
// literals and the JSON schema patterns of all source but the tests, or of the files that are given
// as arguments.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { parseSync, Visitor } from "oxc-parser";
import { check } from "recheck";
import { root } from "./setup/run.mjs";

const SKIPPED = new Set(["node_modules", "dist", "test", "generated"]);
const PARAMETERS = {
  // Without timeouts and with a fixed seed, the verdict does not depend on the machine.
  timeout: null,
  attackTimeout: null,
  incubationTimeout: null,
  seedingTimeout: null,
  randomSeed: 0,
  // The exact analysis of a longer pattern takes seconds. The checker fuzzes those instead.
  maxPatternSize: 40,
};
/** The expressions that were found linear. `npm ci` removes it, together with the checker. */
const CACHE = join(root, "node_modules", ".cache", "linear-regexps.txt");

/**
 * @param {string} folder
 * @returns {string[]}
 */
function sourcesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    if (SKIPPED.has(entry.name) || entry.name.startsWith(".")) return [];
    const path = join(folder, entry.name);
    return entry.isDirectory() ? sourcesIn(path) : /\.(tsx?|mjs)$/.test(path) ? [path] : [];
  });
}

/** @param {string} file */
function expressionsIn(file) {
  const text = readFileSync(file, "utf8");
  /** @type {{ place: string, pattern: string, flags: string }[]} */
  const found = [];
  /** @type {(start: number, pattern: string, flags: string) => void} */
  const add = (start, pattern, flags) => {
    // Without an unbounded quantifier, the time for each position of the input has a bound.
    if (/[*+]|,\}/.test(pattern))
      found.push({
        place: `${relative(root, file)}:${text.slice(0, start).split("\n").length}`,
        pattern,
        flags,
      });
  };
  new Visitor({
    Literal(node) {
      if ("regex" in node) add(node.start, node.regex.pattern, node.regex.flags);
    },
    Property({ key, value }) {
      const isPattern =
        key.type === "Identifier" && key.name === "pattern" && value.type === "Literal";
      if (isPattern && typeof value.value === "string") add(value.start, value.value, "u");
    },
  }).visit(parseSync(file, text).program);
  return found;
}

/**
 * @param {string} pattern
 * @param {string} flags
 * @returns {Promise<string | null>} null if the expression is linear
 */
async function problemOf(pattern, flags) {
  const verdict = await check(pattern, flags, PARAMETERS);
  if (verdict.status === "safe") return null;
  if (verdict.status === "unknown") return `cannot be checked (${verdict.error.kind})`;
  return `takes ${verdict.complexity.summary} time on ${verdict.attack.pattern}`;
}

const given = process.argv.slice(2);
const expressions = (given.length > 0 ? given : sourcesIn(root)).flatMap(expressionsIn);
const linear = new Set(existsSync(CACHE) ? readFileSync(CACHE, "utf8").split("\n") : []);
for (const { place, pattern, flags } of expressions) {
  const literal = `/${pattern}/${flags}`;
  const problem = linear.has(literal) ? null : await problemOf(pattern, flags);
  if (problem === null) linear.add(literal);
  else {
    console.error(
      `${place}: ${literal} ${problem}. Anchor it, remove its ambiguity, or use string methods.`,
    );
    process.exitCode = 1;
  }
}
mkdirSync(dirname(CACHE), { recursive: true });
writeFileSync(CACHE, [...linear].join("\n"));

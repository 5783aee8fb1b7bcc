/**
 * Reads the command line of programs for developers. The help of a program is the first comment in
 * its file.
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

/**
 * Prints the help and ends the process for `--help` (exit code 0) and for an unknown option (exit
 * code 2).
 *
 * @template {NonNullable<import("node:util").ParseArgsConfig["options"]>} const T
 * @param {string} program the URL of the program's file
 * @param {T} options
 * @returns {ReturnType<typeof parseArgs<{ options: T }>>["values"]}
 */
export function readOptions(program, options) {
  try {
    const { values } = parseArgs({
      options: { ...options, help: { type: "boolean", short: "h" } },
    });
    if (!("help" in values)) return parseArgs({ options }).values;
    console.log(headComment(program));
    process.exit(0);
  } catch (error) {
    const { code, message } = /** @type {NodeJS.ErrnoException} */ (error);
    if (!String(code).startsWith("ERR_PARSE_ARGS")) throw error;
    console.error(`${message}\n\n${headComment(program)}`);
    process.exit(2);
  }
}

/**
 * Whether Node was started with this program. Node resolves symbolic links in a module's URL, but
 * not in its own arguments.
 *
 * @param {string} program the URL of the program's file
 */
export function isMainModule(program) {
  const [, started = ""] = process.argv;
  return existsSync(started) && realpathSync(started) === realpathSync(fileURLToPath(program));
}

/** @param {string} program */
function headComment(program) {
  const [, comment = ""] = readFileSync(fileURLToPath(program), "utf8").split(/\/\*\*|\*\//, 2);
  return comment.replace(/^ \* ?/gm, "").trim();
}

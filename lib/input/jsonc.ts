import { createRequire } from "node:module";

/**
 * Loaded on demand, so that valid input does not pay for it at the start of a command. The
 * console's bundle has jsonc-browser.ts instead.
 */
export function loadJsonc(): Pick<typeof import("jsonc-parser"), "visit" | "printParseErrorCode"> {
  return createRequire(import.meta.url)("jsonc-parser");
}

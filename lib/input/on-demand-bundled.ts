/** Replaces on-demand.ts in bundles, which have no packages to load. */
import { getBOMEncoding } from "@exodus/bytes/encoding-browser.js";
import { printParseErrorCode, visit } from "jsonc-parser";

export const loadJsonc = () => ({ visit, printParseErrorCode });
export const loadEncodings = () => ({ getBOMEncoding });

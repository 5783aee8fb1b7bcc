/** Replaces jsonc.ts in the console's bundle, since browsers cannot load a module synchronously. */
import { printParseErrorCode, visit } from "jsonc-parser";
import type * as node from "./jsonc.ts";

export const loadJsonc: typeof node.loadJsonc = () => ({ visit, printParseErrorCode });

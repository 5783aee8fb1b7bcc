/** The release step `runtimes`: all the runtimes and tools that docs/typescript.md lists. */
import { reportCounts } from "../../scripts/counts.mjs";
import { describeRuntimes } from "./runtimes.ts";

/** The oldest versions that `engines` allows, and the newer even ones. */
const nodes = ["20.19.0", "22.12.0", "24.24.0", "26.15.1"];
const nexts = ["next-14", "next-16"];

describeRuntimes({ nodes, nexts, modules: ["node16"] });
reportCounts({ "versions of Node": nodes.length, "of Next.js": nexts.length });

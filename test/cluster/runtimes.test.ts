/** The cheap runtimes and tools. The release step `runtimes` adds Next.js and more versions. */
import { describeRuntimes } from "../runtimes/runtimes.ts";

describeRuntimes();

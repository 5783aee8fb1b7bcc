/** The cheap runtimes and tools. `npm run test:runtimes` adds Next.js and more versions. */
import { describeRuntimes } from "../runtimes/runtimes.ts";

describeRuntimes();

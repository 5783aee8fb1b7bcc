/** The cheap runtimes and tools. `npm run test:runtimes` adds Next.js and other versions of Node. */
import { describeRuntimes } from "../runtimes/runtimes.ts";

describeRuntimes();

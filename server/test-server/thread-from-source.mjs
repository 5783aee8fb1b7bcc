// Starts the thread from the TypeScript sources, for the tests of this repository.
import { register } from "tsx/esm/api";

register();
await import("./thread.ts");

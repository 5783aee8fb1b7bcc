/** The entry of the package `epoxy-client`. */
import { setStrictMode } from "./core/strict-mode.ts";

export * from "./client.ts";

setStrictMode();

/**
 * Libraries that only unusual input needs. They are loaded at their first use, so that they do not
 * delay the start of every command. Bundles have on-demand-bundled.ts instead.
 */
import { createRequire } from "node:module";
import type * as bundled from "./on-demand-bundled.ts";

export const loadJsonc: typeof bundled.loadJsonc = () =>
  createRequire(import.meta.url)("jsonc-parser");

export const loadEncodings: typeof bundled.loadEncodings = () =>
  createRequire(import.meta.url)("@exodus/bytes/encoding-browser.js");

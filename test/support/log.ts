import type { Logger } from "../../proposals/ports.ts";

/** A logger that discards everything. */
export const noLog: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Builders of commands, results and key states. The default key is `k`. */
import type {
  Command,
  Expectation,
  KeyState,
  SimpleCommand,
  SimpleResult,
} from "../../protocol/types.ts";
import { bytes, key } from "./arbitrary.ts";

export const k = key("k");
export const is = (...values: readonly (string | null)[]): Expectation => ({
  kind: "oneOf",
  values: values.map((value) => (value === null ? null : bytes(value))),
});
export const version = (number: number): Expectation => ({ kind: "version", version: number });
export const set = (value: string | null, name = "k"): SimpleCommand => ({
  kind: "set",
  key: key(name),
  value: value === null ? null : bytes(value),
});
export const cas = (expect: Expectation, value: string | null, name = "k"): SimpleCommand => ({
  kind: "checkAndSet",
  key: key(name),
  expect,
  newValue: value === null ? null : bytes(value),
});
export const remove: SimpleCommand = { kind: "delete", key: k };
export const add = (delta: bigint, name = "k"): SimpleCommand => ({
  kind: "add",
  key: key(name),
  delta,
});
export const get = (name = "k"): SimpleCommand => ({ kind: "get", key: key(name) });
export const txn = (
  checks: readonly (readonly [string, Expectation])[],
  ...commands: readonly SimpleCommand[]
): Command => ({
  kind: "txn",
  checks: checks.map(([name, expect]) => ({ key: key(name), expect })),
  commands,
});
export const written = (number: number): SimpleResult => ({ kind: "written", version: number });
export const state = (value: string | null, number: number): KeyState => ({
  value: value === null ? null : bytes(value),
  version: number,
});
export const mismatch = (current: string | null, number: number): SimpleResult => ({
  kind: "expectedValueDoesNotMatch",
  current: current === null ? null : bytes(current),
  version: number,
});

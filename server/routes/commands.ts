/**
 * Converts JSON to commands, and results to JSON. Hand-written: it takes a third of a schema
 * validator's time, and gives better errors.
 */

import type { FirstWrite } from "../../proposals/api.ts";
import { unreachable } from "../../protocol/assert.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits, type Limits } from "../../protocol/limits.ts";
import { isTooLarge } from "../../protocol/results.ts";
import type {
  Bytes,
  Check,
  Command,
  CommandResult,
  EntryOutcome,
  Expectation,
  Key,
  LeaseId,
  SimpleCommand,
} from "../../protocol/types.ts";
import { asList, asObject, type Fields, onlyFields } from "../http/fields.ts";
import {
  expected,
  type JsonBytes,
  keyFromJson,
  leaseFromJson,
  presentValueFromJson,
  valueFromJson,
  valueToJson,
} from "../http/json.ts";
import type { SimpleJsonKind } from "./schemas/proposals.ts";

const LISTS = ["expectOneOf", "expectNoneOf"] as const;
const EXPECTATIONS = [...LISTS, "expectVersion", "expectPermanent", "expectAbsent"] as const;
const FIELDS = {
  set: ["kind", "key", "value", "lease"],
  checkAndSet: ["kind", "key", ...EXPECTATIONS, "newValue", "lease"],
  delete: ["kind", "key"],
  add: ["kind", "key", "delta", "min", "max"],
  get: ["kind", "key"],
  txn: ["kind", "checks", "commands"],
} as const satisfies Record<SimpleJsonKind | "txn", readonly string[]>;
const CHECK_FIELDS = ["key", ...EXPECTATIONS] as const;
const NONE: readonly never[] = [];
const INT64_MAX = 2n ** 63n - 1n;
const INT64_MIN = -(2n ** 63n);

/**
 * The body of `POST /v1/proposals`.
 * @throws EpoxyError badRequest, tooLarge
 */
export function parseProposal(body: unknown): readonly Command[] {
  const { commands } = onlyFields(asObject(body, "the body"), ["commands"], "the body");
  const list = asList(commands, "commands");
  if (list.length === 0) throw expected("commands", "a list of at least one command");
  // Counted before any command is parsed, so that refusing a request costs little.
  const { total, checks, expectations } = countParts(list);
  if (total > fixedLimits.commandsMax)
    throw expected(
      "commands",
      `at most ${fixedLimits.commandsMax} commands, those inside txn included; there are ${total}`,
    );
  if (total + checks > fixedLimits.keysMax)
    throw expected(
      "commands",
      `at most ${fixedLimits.keysMax} commands and checks in all; there are ${total + checks}`,
    );
  if (expectations > fixedLimits.expectationsMax)
    throw expected(
      "commands",
      `at most ${fixedLimits.expectationsMax} checks and expected values in all; there are ${expectations}`,
    );
  return list.map((command, i) => parseCommand(command, `commands[${i}]`));
}

/**
 * `total`: the commands, including those inside txn. `expectations`: the checks and the expected
 * values.
 */
function countParts(list: readonly unknown[]): {
  readonly total: number;
  readonly checks: number;
  readonly expectations: number;
} {
  let total = 0;
  let checks = 0;
  let values = 0;
  for (const command of list as readonly Unchecked[]) {
    const inner = listOf(command?.commands);
    const conditions = listOf(command?.checks);
    total += Math.max(1, inner.length);
    checks += conditions.length;
    values += expectedValues(command);
    for (const one of inner) values += expectedValues(one);
    for (const one of conditions) values += expectedValues(one);
  }
  return { total, checks, expectations: checks + values };
}

/** A command or check in JSON that was not validated yet. */
type Unchecked =
  { readonly [Field in "commands" | "checks" | (typeof EXPECTATIONS)[number]]?: unknown } | null;

function expectedValues(json: Unchecked): number {
  if (json?.expectAbsent !== undefined) return 1;
  return listOf(json?.expectOneOf).length + listOf(json?.expectNoneOf).length;
}

/** Empty for anything but a list. */
function listOf(json: unknown): readonly Unchecked[] {
  return Array.isArray(json) ? json : NONE;
}

function parseCommand(json: unknown, where: string): Command {
  const fields = asObject(json, where);
  if (fields["kind"] !== "txn") return parseSimple(fields, where);
  onlyFields(fields, FIELDS.txn, where);
  const checks = asList(fields["checks"] ?? [], `${where}.checks`);
  if (checks.length > fixedLimits.commandsMax)
    throw expected(`${where}.checks`, `at most ${fixedLimits.commandsMax} checks`);
  const commands = asList(fields["commands"], `${where}.commands`);
  return {
    kind: "txn",
    checks: checks.map((check, i) => parseCheck(check, `${where}.checks[${i}]`)),
    commands: commands.map((command, i) => {
      const inner = `${where}.commands[${i}]`;
      const innerFields = asObject(command, inner);
      if (innerFields["kind"] === "txn")
        throw new EpoxyError("badRequest", `${inner}: a txn cannot be inside a txn`, {
          where: inner,
        });
      return parseSimple(innerFields, inner);
    }),
  };
}

function parseSimple(fields: Fields, where: string): SimpleCommand {
  const kind = fields["kind"] as SimpleJsonKind;
  if (typeof kind !== "string" || !Object.hasOwn(FIELDS, kind))
    throw expected(`${where}.kind`, `one of ${Object.keys(FIELDS).join(", ")}`);
  onlyFields(fields, FIELDS[kind], where);
  const key = keyFromJson(fields["key"], `${where}.key`);
  switch (kind) {
    case "set":
      return writeOf(
        key,
        valueFromJson(fields["value"], `${where}.value`),
        null,
        parseLease(fields, where),
      );
    case "checkAndSet": {
      const expect = parseExpectation(fields, where);
      return writeOf(
        key,
        valueFromJson(fields["newValue"], `${where}.newValue`),
        expect,
        parseLease(fields, where),
      );
    }
    case "delete":
    case "get":
      return { kind, key };
    case "add":
      return addOf(key, fields, where);
    default:
      return unreachable(kind);
  }
}

function addOf(key: Key, { delta: given, min, max }: Fields, where: string): SimpleCommand {
  const delta = parseInt64(given, `${where}.delta`);
  if (min === undefined && max === undefined) return { kind: "add", key, delta };
  const limits = {
    min: min === undefined ? INT64_MIN : parseInt64(min, `${where}.min`),
    max: max === undefined ? INT64_MAX : parseInt64(max, `${where}.max`),
  };
  if (limits.min > limits.max)
    throw expected(`${where}.min`, `at most max, which is ${limits.max}`);
  return { kind: "addWithin", key, delta, ...limits };
}

function parseLease({ lease }: Fields, where: string): LeaseId | null {
  return lease === undefined ? null : leaseFromJson(lease, `${where}.lease`);
}

/** @throws EpoxyError badRequest for a deletion with a lease */
export function writeOf(
  key: Key,
  value: Bytes | null,
  expect: Expectation | null,
  lease: LeaseId | null,
): SimpleCommand {
  if (lease === null)
    return expect === null
      ? { kind: "set", key, value }
      : { kind: "checkAndSet", key, expect, newValue: value };
  if (value === null)
    throw new EpoxyError("badRequest", "a key is deleted without a lease: leave the lease out");
  return { kind: "attach", key, lease, expect, value };
}

/**
 * The field `firstWrite` of `POST /v1/leases`.
 * @throws EpoxyError badRequest, tooLarge
 */
export function parseFirstWrite(json: unknown): FirstWrite {
  const where = "firstWrite";
  const fields = onlyFields(asObject(json, where), ["key", "value", ...EXPECTATIONS], where);
  // Generated clients send null for both unset lists. A single null is a mistake for `[null]`, and
  // must not make the write unconditional.
  const hasCondition =
    conditionsOf(fields).length > 0 || fields["expectOneOf"] !== fields["expectNoneOf"];
  return {
    key: keyFromJson(fields["key"], `${where}.key`),
    expect: hasCondition ? parseExpectation(fields, where) : null,
    value: presentValueFromJson(fields["value"], `${where}.value`),
  };
}

function parseCheck(json: unknown, where: string): Check {
  const fields = onlyFields(asObject(json, where), CHECK_FIELDS, where);
  return {
    key: keyFromJson(fields["key"], `${where}.key`),
    expect: parseExpectation(fields, where),
  };
}

/** The names of the conditions that are set. A list that is null is unset. */
function conditionsOf(fields: Fields): readonly (typeof EXPECTATIONS)[number][] {
  return EXPECTATIONS.filter((name) =>
    fields[name] === null ? !LISTS.some((list) => list === name) : fields[name] !== undefined,
  );
}

function parseExpectation(fields: Fields, where: string): Expectation {
  const [name, ...others] = conditionsOf(fields);
  if (name === undefined || others.length > 0)
    throw new EpoxyError(
      "badRequest",
      `${where} must have exactly one of ${EXPECTATIONS.join(", ")}`,
      { where },
    );
  if (name === "expectVersion")
    return { kind: "version", version: parseVersion(fields[name], `${where}.${name}`) };
  if (name === "expectPermanent") {
    if (fields[name] !== true) throw expected(`${where}.${name}`, "true");
    return { kind: "permanent" };
  }
  if (name === "expectAbsent") {
    if (typeof fields[name] !== "boolean") throw expected(`${where}.${name}`, "true or false");
    return parseExpectation({ [fields[name] ? "expectOneOf" : "expectNoneOf"]: [null] }, where);
  }
  const states = asList(fields[name], `${where}.${name}`);
  if (states.length < 1 || states.length > fixedLimits.expectValuesMax)
    throw expected(`${where}.${name}`, `a list of 1 to ${fixedLimits.expectValuesMax} values`);
  const values: (Bytes | null)[] = [];
  const versions: number[] = [];
  for (const [i, state] of states.entries()) {
    const at = `${where}.${name}[${i}]`;
    if (typeof state === "object" && state !== null && "version" in state)
      versions.push(
        parseVersion(onlyFields(asObject(state, at), ["version"], at)["version"], `${at}.version`),
      );
    else values.push(valueFromJson(state, at));
  }
  const isListed = name === "expectOneOf";
  // Clusters of every format know a list of values.
  return isListed && versions.length === 0
    ? { kind: "oneOf", values }
    : { kind: "listed", isListed, values, versions };
}

function parseVersion(json: unknown, where: string): number {
  if (!Number.isSafeInteger(json) || (json as number) < 0)
    throw expected(where, "an integer from 1, or 0 for a key that was never written");
  // JSON has a negative zero and the codec does not. A payload must equal its own decoding, or its
  // owner would take it for that of a cloned store (PROPOSAL 56a).
  return Math.abs(json as number);
}

function parseInt64(json: unknown, where: string): bigint {
  const what = "a safe integer, or a canonical decimal string of a signed 64-bit integer";
  if (typeof json === "number" && Number.isSafeInteger(json)) return BigInt(json);
  if (typeof json !== "string" || !/^(0|-?[1-9]\d{0,18})$/.test(json)) throw expected(where, what);
  const number = BigInt(json);
  if (number > INT64_MAX || number < INT64_MIN) throw expected(where, what);
  return number;
}

export type JsonResult =
  | {
      readonly ok: true;
      readonly version?: number;
      readonly value?: JsonBytes | null;
      readonly results?: readonly JsonResult[];
      readonly lease?: string;
      readonly ttlMs?: number;
    }
  | {
      readonly ok: false;
      readonly error: string;
      readonly failed?: number;
      readonly current?: JsonBytes | null;
      readonly version?: number;
    };

export function resultToJson(result: CommandResult): JsonResult {
  switch (result.kind) {
    case "written":
      return { ok: true, version: result.version };
    case "value":
      return { ok: true, value: valueToJson(result.value), version: result.version };
    case "leasedValue":
      return {
        ok: true,
        value: valueToJson(result.value),
        version: result.version,
        lease: result.lease,
      };
    case "added":
    case "leaseEnded":
      return { ok: true };
    case "leaseGranted":
      return { ok: true, lease: result.lease, ttlMs: result.ttlMs };
    case "leaseRenewed":
      return { ok: true, ttlMs: result.ttlMs };
    case "txn":
      return { ok: true, results: result.results.map(resultToJson) };
    case "expectedValueDoesNotMatch":
      return {
        ok: false,
        error: result.kind,
        current: valueToJson(result.current),
        version: result.version,
      };
    case "checkFailed":
      return {
        ok: false,
        error: result.kind,
        failed: result.failed,
        current: valueToJson(result.current),
        version: result.version,
      };
    case "notACounter":
    case "bucketClosed":
    case "leaseNotFound":
      return { ok: false, error: result.kind };
    default:
      return unreachable(result);
  }
}

/** @throws EpoxyError tooLarge, idempotencyKeyReused, idempotencyKeyExpired */
export function resultsOf(outcome: EntryOutcome, limits: Limits): readonly CommandResult[] {
  switch (outcome.kind) {
    case "results":
      if (isTooLarge(outcome)) {
        const most = `${limits.resultsBytesMax / 2 ** 20} MiB`;
        throw new EpoxyError(
          "tooLarge",
          `the results would take more than ${most}, so nothing was done: read the values in several requests (a condition that is not met also returns the current value)`,
        );
      }
      return outcome.results;
    case "idempotencyKeyReused":
      throw new EpoxyError(outcome.kind, "this Idempotency-Key was used for another payload");
    case "idempotencyKeyExpired":
      throw new EpoxyError(
        outcome.kind,
        "this Idempotency-Key is too old: it is no longer known whether its request was executed",
      );
    default:
      return unreachable(outcome);
  }
}

/** A command in the form that clients send, for `GET /v1/instances/R.SLOT`. */
export function commandToJson(command: Command): unknown {
  const key = (bytes: string) => valueToJson(Buffer.from(bytes, "latin1"));
  const expectation = (expect: Expectation) => {
    if (expect.kind === "version") return { expectVersion: expect.version };
    if (expect.kind === "permanent") return { expectPermanent: true };
    if (expect.kind === "oneOf") return { expectOneOf: expect.values.map(valueToJson) };
    const states = [
      ...expect.values.map(valueToJson),
      ...expect.versions.map((version) => ({ version })),
    ];
    return expect.isListed ? { expectOneOf: states } : { expectNoneOf: states };
  };
  switch (command.kind) {
    case "set":
      return { kind: command.kind, key: key(command.key), value: valueToJson(command.value) };
    case "checkAndSet":
      return {
        kind: command.kind,
        key: key(command.key),
        ...expectation(command.expect),
        newValue: valueToJson(command.newValue),
      };
    case "delete":
    case "get":
      return { kind: command.kind, key: key(command.key) };
    case "add":
      return { kind: command.kind, key: key(command.key), delta: command.delta.toString() };
    case "addWithin": {
      const { delta, min, max } = command;
      return {
        kind: "add",
        key: key(command.key),
        delta: delta.toString(),
        min: min.toString(),
        max: max.toString(),
      };
    }
    case "txn":
      return {
        kind: command.kind,
        checks: command.checks.map((check) => ({
          key: key(check.key),
          ...expectation(check.expect),
        })),
        commands: command.commands.map(commandToJson),
      };
    case "attach": {
      const { expect, lease } = command;
      const value = valueToJson(command.value);
      if (expect === null) return { kind: "set", key: key(command.key), value, lease };
      return {
        kind: "checkAndSet",
        key: key(command.key),
        ...expectation(expect),
        newValue: value,
        lease,
      };
    }
    case "deleteLeased":
    case "forget":
      return { ...command, key: key(command.key) };
    case "closeBucket":
    case "above":
    case "grantLease":
    case "renewLease":
    case "endLease":
    case "releaseLease":
      return { ...command };
    default:
      return unreachable(command);
  }
}

/** Random histories of a correct store, and mutations of them. */
import type {
  Command,
  Expectation,
  Operation,
  Result,
  SimpleCommand,
  Value,
} from "../../sim/checker/history.ts";
import type { Rng } from "../../sim/random.ts";
import { runOperation, type StoreState } from "./checker-store.ts";

type Kind = "get" | "set" | "delete" | "checkAndSet" | "add" | "txn" | "proposal";
type Change<T> = { -readonly [K in keyof T]: T[K] };
type Draft = Change<Operation> & { op: string };

export type Shape = {
  readonly operations: number;
  readonly clients: number;
  readonly keys: number;
  readonly kinds: Readonly<Partial<Record<Kind, number>>>;
  readonly info: number;
  readonly fail: number;
  /** Share of writes that write what others do too. */
  readonly sameValues: number;
  /** Share of conditions on the version. */
  readonly onVersion: number;
  /** The share of conditions on values that are "none of these". */
  readonly negated?: number;
  /** Longest operation, in ticks of the clock. */
  readonly ticks: number;
  /** Share of adds inside a txn or a proposal that have limits. */
  readonly limited?: number;
  /** The share of optional response fields that are omitted. */
  readonly omitted: number;
};

/**
 * Each client has one operation at a time; each that happens does so at one tick of its own,
 * unknown ones also later.
 */
export function randomHistory(rng: Rng, shape: Shape): Operation[] {
  const happening: { at: number; run: () => void }[] = [];
  const history: Operation[] = [];
  const clocks = Array.from({ length: shape.clients }, () => rng.between(0, shape.ticks));
  let state: StoreState = new Map();
  for (let i = 0; i < shape.operations; i++) {
    const client = rng.between(0, shape.clients - 1);
    const startNs = clocks[client] as number;
    const endNs = startNs + rng.between(0, shape.ticks);
    clocks[client] = endNs + rng.between(1, shape.ticks);
    const status = rng.chance(shape.info) ? "info" : rng.chance(shape.fail) ? "fail" : "ok";
    const late = status === "info" && rng.chance(0.3) ? rng.between(0, 4 * shape.ticks) : 0;
    const happens = status === "ok" || (status === "info" && rng.chance(0.6));
    const run = () => {
      const draft = {
        client,
        ...randomCall(rng, shape, state, i),
        status,
        startNs,
        endNs,
      } as Operation;
      const after = runOperation(state, draft);
      if (happens) state = after.state;
      history.push(
        status === "ok"
          ? { ...draft, result: thin(rng, draft.op, after.result, shape.omitted) }
          : draft,
      );
    };
    happening.push({ at: rng.between(startNs, endNs) + late, run });
  }
  happening.sort((a, b) => a.at - b.at);
  for (const { run } of happening) run();
  return history;
}

/** Mutates the history slightly. The result is usually not linearizable, but may be. */
export function spoil(rng: Rng, history: readonly Operation[]): Operation[] {
  const spoiled = history.map((operation) => ({ ...operation }) as Draft);
  const one = rng.pick(spoiled);
  const other = rng.pick(spoiled);
  switch (rng.weighted({ result: 6, time: 3, status: 2, swap: 2 })) {
    case "result":
      if (one.status === "ok") one.result = spoilResult(rng, one.result ?? {}, history);
      break;
    case "time": {
      const by = rng.between(-12, 12);
      one.startNs = (one.startNs as number) + by;
      one.endNs = (one.endNs as number) + by;
      break;
    }
    case "status":
      one.status = one.status === "ok" ? rng.pick(["fail", "info"]) : "fail";
      break;
    case "swap":
      if (one.op === "get" && other.op === "get" && one.status === "ok" && other.status === "ok") {
        [one.result, other.result] = [other.result as Result, one.result as Result];
      }
      break;
  }
  return spoiled as Operation[];
}

function randomCall(rng: Rng, shape: Shape, state: StoreState, i: number): object {
  const kind = rng.weighted(shape.kinds as Record<Kind, number>);
  if (kind === "txn") {
    const { kind: _, ...args } = randomTxn(rng, shape, state, i);
    return { op: "txn", args };
  }
  if (kind === "proposal") {
    const commands = [0, 1].map((part) =>
      rng.chance(0.3)
        ? randomTxn(rng, shape, state, i)
        : randomSimple(rng, shape, state, `${i}-${part}`),
    );
    return { op: "proposal", args: { commands } };
  }
  const { kind: op, key, ...args } = randomSimple(rng, shape, state, `${i}`, kind);
  return { op, key, args };
}

function randomTxn(
  rng: Rng,
  shape: Shape,
  state: StoreState,
  i: number,
): Extract<Command, { kind: "txn" }> {
  const checks = Array.from({ length: rng.between(0, 2) }, () => {
    const key = randomKey(rng, shape);
    return { key, ...randomExpectation(rng, shape, state, key) };
  });
  const commands = Array.from({ length: rng.between(1, 3) }, (_, part) =>
    randomSimple(rng, shape, state, `${i}.${part}`),
  );
  return { kind: "txn", checks, commands };
}

function randomSimple(
  rng: Rng,
  shape: Shape,
  state: StoreState,
  name: string,
  given?: SimpleCommand["kind"],
): SimpleCommand {
  const { get = 1, set = 1, checkAndSet = 0, add = 0 } = shape.kinds;
  const kind =
    given ?? rng.weighted({ get, set, delete: shape.kinds.delete ?? 0, checkAndSet, add });
  const key = randomKey(rng, shape);
  switch (kind) {
    case "set":
      return { kind, key, value: randomValue(rng, shape, name) };
    case "checkAndSet": {
      const newValue = rng.chance(0.1) ? null : randomValue(rng, shape, name);
      return { kind, key, newValue, ...randomExpectation(rng, shape, state, key) };
    }
    case "add":
      return { kind, key, delta: rng.pick([1, 1, 2, -1]), ...randomLimits(rng, shape, given) };
    default:
      return { kind, key };
  }
}

/**
 * An add by itself is recorded without limits. Shapes without limits draw what they always drew.
 */
function randomLimits(
  rng: Rng,
  { limited }: Shape,
  given?: string,
): { readonly within?: readonly [number, number] } {
  return limited === undefined || given !== undefined || !rng.chance(limited)
    ? {}
    : { within: [0, 2] };
}

function randomKey(rng: Rng, { keys }: Shape): string {
  return `k${rng.between(0, keys - 1)}`;
}

function randomValue(rng: Rng, { sameValues, kinds }: Shape, name: string): string {
  if (!rng.chance(sameValues)) return `v${name}`;
  return rng.pick(kinds.add === undefined ? ["a", "b"] : ["a", "0", "1", "2"]);
}

/** Half of the conditions match the current state. */
function randomExpectation(
  rng: Rng,
  { onVersion, negated = 0 }: Shape,
  state: StoreState,
  key: string,
): Expectation {
  const now = state.get(key);
  if (rng.chance(onVersion))
    return {
      expectVersion: Math.max(0, (now?.version ?? 0) - (rng.chance(0.5) ? 0 : rng.between(-1, 1))),
    };
  const current: Value = now?.value == null ? null : new TextDecoder().decode(now.value);
  const guesses: Value[] = [null, "a", "b", "1"];
  const values = rng.chance(0.5) ? [current] : [rng.pick(guesses)];
  const listed = rng.chance(0.3) ? [...values, rng.pick(guesses)] : values;
  return negated > 0 && rng.chance(negated) ? { expectNoneOf: listed } : { expectOneOf: listed };
}

function thin(rng: Rng, op: string, result: Result, omitted: number): Result {
  const needed = new Set(op === "get" ? ["value"] : op === "proposal" ? ["results"] : ["ok"]);
  const kept = Object.entries(result).filter(
    ([field]) => needed.has(field) || !rng.chance(omitted),
  );
  // The value of a get inside is needed too, so results are kept whole or not at all.
  return Object.fromEntries(kept) as Result;
}

function spoilResult(rng: Rng, result: Result, history: readonly Operation[]): Result {
  const values: Value[] = [
    null,
    "a",
    "1",
    ...history.flatMap((each) => (each.op === "set" ? [each.args.value] : [])),
  ];
  const spoiled: Change<Result> = { ...result };
  if (spoiled.results !== undefined && spoiled.results.length > 0 && rng.chance(0.7)) {
    const at = rng.between(0, spoiled.results.length - 1);
    spoiled.results = spoiled.results.with(
      at,
      spoilResult(rng, spoiled.results[at] as Result, history),
    );
    return spoiled;
  }
  if (spoiled.version !== undefined && rng.chance(0.4))
    spoiled.version = Math.max(0, spoiled.version + rng.pick([-1, 1]));
  else if (spoiled.value !== undefined) spoiled.value = rng.pick(values);
  else if (spoiled.current !== undefined && rng.chance(0.7)) spoiled.current = rng.pick(values);
  else if (spoiled.failed !== undefined && rng.chance(0.5)) spoiled.failed = 1 - spoiled.failed;
  else if (spoiled.ok === true) return { ok: false };
  else if (spoiled.ok === false) return { ok: true };
  return spoiled;
}

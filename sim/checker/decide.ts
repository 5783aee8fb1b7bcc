/**
 * Decides one component: reduces it, searches for a linearization, and shrinks the counterexample
 * if there is none.
 */
import { type Op, weaken, withUnknownOutcome } from "./compile.ts";
import { Budget, type Outcome, type Problem } from "./engine.ts";
import { checkJustInTime } from "./jit.ts";
import { reduceOpen } from "./reduce.ts";
import { type Cell, Space } from "./space.ts";
import { effectOf } from "./timeline.ts";

export type Subject = {
  readonly ops: readonly Op[];
  readonly initial: readonly Cell[];
  /** Whether the versions in responses are compared. */
  readonly comparesVersions: boolean;
};

/** The budget for shrinking a violation. */
const shrinkMs = 5_000;
const shrinkConfigurationsMax = 20_000;

export function decide(subject: Subject, budget: Budget): Outcome {
  return checkJustInTime(problemOf(subject, subject.ops), budget);
}

/**
 * Finds a minimal set of operations that contradict each other: no linearization exists even if all
 * other operations are unconditional and may happen at any time, any number of times. `around` has
 * one example of each kind of other operation that is relevant to this core.
 */
export function shrink(
  subject: Subject,
  at: Op,
): { readonly core: readonly Op[]; readonly around: readonly Op[] } {
  const known = truncate(subject.ops, at.ret);
  const deadlineMs = performance.now() + shrinkMs;
  // If each repetition produced a new state, the search would not terminate.
  const versioned = isVersioned(subject);
  const repeatable = (op: Op) =>
    !versioned &&
    !op.parts.some(({ command }) =>
      (command.kind === "txn" ? command.commands : [command]).some(({ kind }) => kind === "add"),
    );
  const problemAround = (core: readonly Op[]) => {
    const kept = new Set(core);
    const ops = known.flatMap((op) =>
      kept.has(op) ? [op] : op.readOnly ? [] : weaken(op, repeatable(op)),
    );
    return problemOf(subject, ops);
  };
  const contradicts = (core: readonly Op[]) => {
    const timeoutMs = deadlineMs - performance.now();
    if (timeoutMs <= 0) return false;
    const budget = new Budget({ timeoutMs, configurationsMax: shrinkConfigurationsMax });
    return checkJustInTime(problemAround(core), budget).kind === "violation";
  };
  const lastKnown = ({ ret, call }: Op) => (Number.isFinite(ret) ? ret : call);
  const latestFirst = [...known].sort(
    (a, b) => Number(b === at) - Number(a === at) || lastKnown(b) - lastKnown(a),
  );
  let enough = 8;
  while (enough < latestFirst.length && !contradicts(latestFirst.slice(0, enough))) enough *= 2;
  const core = smallest(latestFirst.slice(0, enough), contradicts);
  const inCore = new Set(core.map(({ position }) => position));
  const kinds = new Map(
    problemAround(core)
      .ops.filter(({ position }) => !inCore.has(position))
      .map((op) => [effectOf(op), op]),
  );
  return {
    core,
    around: [...new Map([...kinds.values()].map((op) => [op.position, op])).values()],
  };
}

function problemOf(subject: Subject, ops: readonly Op[]): Problem {
  const { initial, comparesVersions } = subject;
  const versioned = isVersioned(subject);
  const space = new Space(initial.length, { versioned, comparesVersions });
  return { ops: reduceOpen(ops, initial, versioned), space, start: space.start(initial) };
}

function isVersioned({ comparesVersions, ops }: Subject): boolean {
  return comparesVersions || ops.some(namesVersion);
}

function namesVersion({ parts }: Op): boolean {
  return parts.some(({ command }) => {
    if (command.kind === "checkAndSet") return "version" in command.expect;
    if (command.kind !== "txn") return false;
    return [...command.checks, ...command.commands].some(
      (each) => "expect" in each && "version" in each.expect,
    );
  });
}

/**
 * The history as of time `at`: later calls are dropped, and operations still in flight get an
 * unknown outcome.
 */
function truncate(ops: readonly Op[], at: number): Op[] {
  return ops.flatMap((op) => {
    if (op.call > at) return [];
    if (op.optional || op.ret <= at) return [op];
    return op.readOnly ? [] : [withUnknownOutcome(op)];
  });
}

/**
 * QuickXplain (Junker, 2004): a minimal subset of `whole` for which `holds` is still true. Earlier
 * elements are preferred.
 */
function smallest<T>(whole: readonly T[], holds: (part: readonly T[]) => boolean): T[] {
  const explain = (background: readonly T[], grown: boolean, candidates: readonly T[]): T[] => {
    if (grown && holds(background)) return [];
    if (candidates.length <= 1) return [...candidates];
    const middle = candidates.length >> 1;
    const front = candidates.slice(0, middle);
    const back = candidates.slice(middle);
    const ofBack = explain([...background, ...front], front.length > 0, back);
    const ofFront = explain([...background, ...ofBack], ofBack.length > 0, front);
    return [...ofFront, ...ofBack];
  };
  return explain([], false, whole);
}

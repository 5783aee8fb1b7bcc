/**
 * Copies or moves a key or a prefix, for `epoxy cp`, `epoxy mv` and the console. It is no method of
 * the client. `previewMove` reads the whole source and changes nothing. `applyMove` reads it again,
 * so neither holds more than a page. No state is kept between runs: each key moves in one
 * transaction, and a second run finds only the keys that are left.
 */

import { areSame, fromWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { keyBytesMax } from "../../epoxy-client/src/locks/lock-keys.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { createPlanner, type Mover, type Page, readMovePages } from "./move-pages.ts";
import {
  buildMoveTxn,
  isSkipped,
  type Move,
  type Pair,
  type SkipReason,
  type Step,
} from "./move-plan.ts";
import { type KeyWarning, warningsOf } from "./move-warnings.ts";

export type MoveReport = {
  /**
   * The keys that are at their destination, with those that replaced another value and those that
   * were there before.
   */
  done: number;
  overwritten: number;
  same: number;
  /** The number of keys that are skipped for each reason, and the first of them. */
  readonly skipped: { [Reason in SkipReason]?: { count: number; readonly keys: WireBytes[] } };
  /** The number of keys with each warning, and the first of them. Absent if there is no warning. */
  warnings?: {
    [Warning in KeyWarning]?: { count: number; readonly from: WireBytes; readonly to: WireBytes };
  };
  /** The keys that were written below the source's prefix after the move had passed them. */
  added: number;
  /** Whether it is one transaction. */
  isAtomic: boolean;
};
/** Called after each page. */
export type OnPage = (report: MoveReport, steps: readonly Step[]) => unknown;

/** The stored keys do not allow the move, and nothing was changed. */
export class MoveConflict extends Error {
  override readonly name = "MoveConflict";
}

const attemptsMax = 8;
const namedKeysMax = 10;

/** @throws InputError, RequestError */
export async function previewMove(mover: Mover, onPage?: OnPage): Promise<MoveReport> {
  checkNames(mover.move);
  const plan = await createPlanner(mover);
  return reportOn(mover, ({ pairs }) => plan(pairs, false), onPage);
}

/** Whether the move is refused as a whole, because it would have to overwrite a key. */
export function isRefused(move: Move, preview: MoveReport): boolean {
  return move.ifExists === "refuse" && preview.skipped.exists !== undefined;
}

export function skippedCount({ skipped }: MoveReport): number {
  return Object.values(skipped).reduce((sum, { count }) => sum + count, 0);
}

/**
 * @throws MoveConflict, and after any number of pages InputError or RequestError. It can then be
 *   run again
 */
export async function applyMove(
  mover: Mover,
  preview: MoveReport,
  onPage?: OnPage,
): Promise<MoveReport> {
  const { client, move, signal } = mover;
  if (isRefused(move, preview)) throw conflict("a destination exists with another value or lease");
  const plan = await createPlanner(mover);
  const write = (page: Page) => {
    if (preview.isAtomic && !page.isWhole)
      throw conflict("the keys no longer fit into one transaction");
    return writePage(mover, page.pairs, preview.isAtomic, plan);
  };
  const report = { ...(await reportOn(mover, write, onPage)), isAtomic: preview.isAtomic };
  if (move.isCopy || !move.isPrefix) return report;
  const left = await client.count({ prefix: move.from, read: "linearizable", signal });
  return { ...report, added: Math.max(0, left - skippedCount(report)) };
}

function checkNames({ from, to, isPrefix }: Move): void {
  const source = fromWire(from);
  const destination = fromWire(to);
  const shared = Math.min(source.length, destination.length);
  if (isPrefix && source.subarray(0, shared).every((byte, at) => byte === destination[at]))
    throw new InputError(
      "the prefixes overlap, since one begins with the other: move the keys to a temporary prefix first",
    );
  if (shared === 0 || Math.max(source.length, destination.length) > keyBytesMax)
    throw new InputError(`the source and the destination must have 1 to ${keyBytesMax} bytes`);
  if (areSame(from, to)) throw new InputError("the source and the destination are the same key");
}

async function reportOn(
  mover: Mover,
  stepsOf: (page: Page) => Promise<readonly Step[]>,
  onPage?: OnPage,
): Promise<MoveReport> {
  const report: MoveReport = {
    done: 0,
    overwritten: 0,
    same: 0,
    skipped: {},
    added: 0,
    isAtomic: true,
  };
  for await (const page of readMovePages(mover)) {
    const steps = await stepsOf(page);
    for (const step of steps) count(report, mover.move, step);
    report.isAtomic = page.isWhole;
    await onPage?.(report, steps);
  }
  return report;
}

function count(report: MoveReport, move: Move, step: Step): void {
  const { source, to, outcome } = step;
  if (isSkipped(outcome)) {
    const group = report.skipped[outcome] ?? { count: 0, keys: [] };
    if (group.count++ < namedKeysMax) group.keys.push(source.key);
    report.skipped[outcome] = group;
    return;
  }
  report.done++;
  if (outcome === "overwrite") report.overwritten++;
  if (outcome === "same") report.same++;
  for (const warning of warningsOf(move, step)) {
    report.warnings ??= {};
    report.warnings[warning] ??= { count: 0, from: source.key, to };
    report.warnings[warning].count++;
  }
}

/**
 * Optimistic concurrency control: a key whose check fails is read and planned again. Unless the
 * move is atomic, each key has a transaction of its own within the page's proposal, so that a
 * contended key does not hold up the others.
 */
async function writePage(
  { client, move, signal }: Mover,
  pairs: readonly Pair[],
  isAtomic: boolean,
  plan: Awaited<ReturnType<typeof createPlanner>>,
): Promise<readonly Step[]> {
  const settled: Step[] = [];
  const settle = (steps: readonly Step[], outcome?: SkipReason) =>
    settled.push(...steps.map((step) => (outcome ? { ...step, outcome } : step)));
  const isUnchanged = ({ outcome }: Step) =>
    isSkipped(outcome) || (outcome === "same" && move.isCopy && !isAtomic);
  let pending = await plan(pairs, false);
  for (let attempt = 1; ; ) {
    if (
      isAtomic &&
      move.ifExists === "refuse" &&
      pending.some(({ outcome }) => outcome === "exists")
    )
      throw conflict("a destination was written meanwhile");
    if (isAtomic && pending.some(({ outcome }) => outcome === "unapproved"))
      throw conflict("a key was written after the preview");
    settle(pending.filter(isUnchanged));
    pending = pending.filter((step) => !isUnchanged(step));
    if (pending.length === 0) return settled;
    const groups = isAtomic ? [pending] : pending.map((step) => [step]);
    const txns = groups.map((steps) => buildMoveTxn(move, steps));
    const response = await client
      .propose(txns, { signal })
      .catch((error: unknown) => withoutRefusedLease(error, pending));
    if (Array.isArray(response)) {
      pending = response;
      continue;
    }
    const failed = groups.flatMap((steps, at) => {
      const result = response.results[at];
      if (result?.ok === true) settle(steps);
      else if (result?.error !== "leaseNotFound") return steps;
      else if (steps.length === 1) settle(steps, "leaseEnded");
      else throw conflict("the lease of a key has ended, or is from before a restore");
      return [];
    });
    if (attempt++ < attemptsMax) pending = await plan(failed, true);
    else if (isAtomic && failed.length > 0)
      throw conflict(`a key changed during each of ${attemptsMax} attempts`);
    else return [...settled, ...failed.map((step): Step => ({ ...step, outcome: "contended" }))];
  }
}

/** Skips the keys of the lease that a request was refused for. @throws any other error */
function withoutRefusedLease(error: unknown, steps: readonly Step[]): Step[] {
  if (!(error instanceof NothingHappened)) throw error;
  const isRefused = ({ source }: Step) =>
    source.lease !== undefined && source.lease === error.details["lease"];
  if (!steps.some(isRefused)) throw error;
  return steps.map((step) =>
    isRefused(step)
      ? { ...step, outcome: error.status === 403 ? "leaseForbidden" : "leaseFull" }
      : step,
  );
}

function conflict(cause: string): MoveConflict {
  return new MoveConflict(`${cause}, so nothing was changed: try again`);
}

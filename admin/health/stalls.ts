/**
 * Describes stalled execution and frozen epochs, for `status`, `doctor` and the console. A
 * datacenter can be ready despite either.
 */

/**
 * Both take well under a second normally, and a voter finishes an abandoned change of voters after
 * five.
 */
export const STALLED_AFTER_MS = 10_000;

/** What a datacenter reports about itself. */
export type Progress = {
  readonly unexecuted: {
    readonly instance: string;
    readonly sinceMs: number;
    readonly cause: string | null;
  } | null;
  readonly frozenEpoch: {
    readonly epoch: number;
    readonly sinceMs: number;
    readonly cause: string | null;
  } | null;
};

export type Stall = {
  readonly kind: "execution" | "epoch";
  readonly found: string;
  readonly remedy: string;
};

export function stallsOf({ unexecuted, frozenEpoch }: Progress): Stall[] {
  const stalls: Stall[] = [];
  if (unexecuted != null && unexecuted.sinceMs >= STALLED_AFTER_MS)
    stalls.push({
      kind: "execution",
      found: `log entry ${unexecuted.instance} is committed, but has not executed ${durationAndCause(unexecuted)}`,
      remedy: `correct the cause, and it executes by itself. A change of voters must wait until a majority of the next voters executes. \`epoxy instance ${unexecuted.instance}\` shows it at every datacenter (docs/operating/runbook.md, "Execution is stalled")`,
    });
  if (frozenEpoch != null && frozenEpoch.sinceMs >= STALLED_AFTER_MS)
    stalls.push({
      kind: "epoch",
      found: `epoch ${frozenEpoch.epoch} has been frozen ${durationAndCause(frozenEpoch)}`,
      remedy:
        'this datacenter takes no writes until the epoch ends. Correct the cause, and it ends by itself; `epoxy members cancel` cannot undo a freeze (docs/operating/runbook.md, "An epoch stays frozen")',
    });
  return stalls;
}

function durationAndCause({
  sinceMs,
  cause,
}: {
  readonly sinceMs: number;
  readonly cause: string | null;
}): string {
  return `for ${Math.floor(sinceMs / 1_000)} s${cause === null ? "" : `: ${cause}`}`;
}

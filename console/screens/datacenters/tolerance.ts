/** How many more voters may fail, before and after a membership change. */
import { plural } from "../../core/format.ts";
import { type Datacenter, isAvailable } from "./datacenters.ts";

type Counted = Pick<Datacenter, "id" | "status" | "votes" | "condition">;
/** `spare` is negative without a quorum. */
export type Tolerance = {
  readonly voters: number;
  readonly available: number;
  readonly quorum: number;
  readonly spare: number;
};
/** A replacement and a rejoin both remove a datacenter and add one. */
export type Change = { readonly removes: number | null; readonly addsVoter: boolean };
export type Forecast = {
  readonly before: Tolerance;
  readonly after: Tolerance;
  readonly warning: { readonly tone: "warning" | "bad" | "neutral"; readonly text: string } | null;
};

export function toleranceOf(datacenters: readonly Counted[]): Tolerance {
  const voters = datacenters.filter(({ votes }) => votes);
  const available = voters.filter(isAvailable).length;
  const quorum = Math.floor(voters.length / 2) + 1;
  return { voters: voters.length, available, quorum, spare: available - quorum };
}

export function forecastOf(
  datacenters: readonly Counted[],
  { removes, addsVoter }: Change,
): Forecast {
  const before = toleranceOf(datacenters);
  const added = { id: 0, status: "active", votes: addsVoter, condition: "up" } as const;
  // A voter that an earlier change is removing will be gone too.
  const after = toleranceOf([
    ...datacenters.filter(({ id, status }) => id !== removes && status !== "leaving"),
    added,
  ]);
  return { before, after, warning: warningOf(before, after) };
}

function warningOf(before: Tolerance, after: Tolerance): Forecast["warning"] {
  if (before.spare < 0)
    return {
      tone: "bad",
      text: "The cluster has no quorum, and every membership change needs one. Start the voters that are down first.",
    };
  if (after.voters === 0)
    return {
      tone: "bad",
      text: "This is the only voter, so it cannot be removed. Replace it instead.",
    };
  if (after.spare < 0)
    return {
      tone: "bad",
      text: `This change would lose the quorum: ${after.quorum} of ${plural(after.voters, "voter")} would be needed, with only ${after.available} available. The coordinator will not complete it until enough are back. Start or replace the voters that are down first.`,
    };
  if (after.spare < before.spare) {
    const consequence =
      after.spare === 0 ? " Afterwards, the failure of any available voter stops all writes." : "";
    return { tone: "warning", text: `This change lowers the fault tolerance.${consequence}` };
  }
  if (after.voters > before.voters && after.spare === before.spare)
    return {
      tone: "neutral",
      text: `${after.voters} voters tolerate no more failures than ${before.voters}. Prefer an odd number.`,
    };
  return null;
}

export function describeTolerance({ spare }: Tolerance): string {
  if (spare < 0) return "No quorum";
  return spare === 0 ? "Tolerates no failure" : `Tolerates ${plural(spare, "failure")}`;
}

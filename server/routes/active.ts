import type { ReplicaReport } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { AppDeps } from "../http/app-deps.ts";

/**
 * A replica that does not vote, or whose cluster is still being formed, serves at most local reads
 * and `/v1/cluster`.
 *
 * @throws EpoxyError notReady with its status
 */
export function assertActive(
  { replica }: Pick<AppDeps, "replica">,
  { allowsLoss = false } = {},
): void {
  const report = replica.report();
  const { status, forming, problems } = report;
  if (!allowsLoss) assertNoLoss(report);
  if (status !== "active" || forming)
    throw new EpoxyError("notReady", problems[0] ?? `this replica is ${status}`);
}

/** For routes that read the store directly. @throws EpoxyError notReady */
export function assertNoLoss({ problems, problemCodes }: ReplicaReport): void {
  const loss = problems.find((_, i) => problemCodes?.[i] === "recordsLost");
  if (loss !== undefined) throw new EpoxyError("notReady", loss);
}

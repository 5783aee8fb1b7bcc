/** Limits what an import destroys, and says how far it can be undone. */
import { quantity } from "../../lib/input/quantity.ts";
import { note } from "../output.ts";
import { type Batch, isUndoable } from "./apply.ts";
import type { Step } from "./plan.ts";

export function deletesOf(plan: readonly Step[]): readonly Step[] {
  return plan.filter(({ action }) => action === "delete");
}

/**
 * Why the import deletes too many keys, or null if it does not. The default limit is half of the
 * prefix, because a wrong prefix or source has few keys in common with the cluster.
 */
export function deletesRefusal(plan: readonly Step[], deletesMax?: number): string | null {
  const { length } = deletesOf(plan);
  const existing = plan.filter(
    ({ action, version }) => version !== null && action !== "spare",
  ).length;
  if (length <= (deletesMax ?? existing / 2)) return null;
  const limit = deletesMax === undefined ? "half of them" : `--max-deletes ${deletesMax}`;
  return `--prune would delete ${length} of ${quantity(existing, "key")}, which is more than ${limit}, so nothing was written or deleted. Check the source and the prefix with --dry-run. If they are right, give --max-deletes ${length}`;
}

export function warnOfLostValues(batches: readonly Batch[]): void {
  const storedBytes = batches.reduce((sum, batch) => sum + batch.storedBytes, 0);
  const size = `This import replaces or deletes ${Math.ceil(storedBytes / 2 ** 20)} MiB of values`;
  if (!batches.every(isUndoable))
    note(
      `${size} in one transaction, which may be too large to record them, so it cannot be undone reliably with epoxy rollback or undelete. --split records them in several transactions.`,
    );
  else if (!isUndoable({ bytes: 0, storedBytes }))
    note(
      `${size}. The change stream keeps them only up to its size limit, so keep a backup as well.`,
    );
}

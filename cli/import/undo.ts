/** Warns of an import that destroys much, and says how far it can be undone. */
import type { FullClient } from "../../epoxy-client/src/client.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { shellWord } from "../../lib/input/shell-word.ts";
import type { Context } from "../context.ts";
import { inBase64, note, quote } from "../output.ts";
import { type Batch, isUndoable } from "./apply.ts";
import { printable } from "./diff.ts";
import { keyNamed, type Name } from "./key-set.ts";
import type { Step } from "./plan.ts";

/** Allows for the skew between the clocks of datacenters. */
const SKEW_MS = 1_000;

export function deletesOf(plan: readonly Step[]): readonly Step[] {
  return plan.filter(({ action }) => action === "delete");
}

/** Why `--max-deletes` refuses the import, or null if it does not. */
export function deletesRefusal(plan: readonly Step[], deletesMax: number): string | null {
  const { length } = deletesOf(plan);
  if (length <= deletesMax) return null;
  return `--prune would delete ${quantity(length, "key")}, but --max-deletes is ${deletesMax}, so nothing was written or deleted. Check the source and the prefix with --dry-run, and raise the limit if they are right`;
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

/**
 * A wrong prefix or source has few keys in common with the cluster.
 * @returns whether it has warned
 */
export function warnOfMassDelete(plan: readonly Step[], prefix: Name): boolean {
  const { length } = deletesOf(plan);
  const existing = plan.filter(
    ({ action, version }) => version !== null && action !== "spare",
  ).length;
  if (length <= existing / 2) return false;
  note(
    `--prune deletes most of ${printable(quote(keyNamed(prefix)))}: ${length} of ${quantity(existing, "key")}. Check the source and the prefix. --max-deletes would refuse such an import.`,
  );
  return true;
}

/**
 * Prints the command that restores the pruned keys.
 * @param startMs when the import began to write, by the local clock
 */
export async function noteUndelete(
  { client, endpoints, options }: Context<object>,
  plan: readonly Step[],
  prefix: Name,
  startMs: number,
): Promise<void> {
  const since = new Date(((await firstDeleteMs(client, plan)) ?? startMs) - SKEW_MS).toISOString();
  // In base64, any other prefix is safe to paste into a shell.
  const name = /^[\w./][\w./:@-]*$/.test(prefix)
    ? prefix
    : `${inBase64(keyNamed(prefix))} --base64`;
  const api = options.api === undefined ? "" : ` --api ${shellWord(endpoints.join(","))}`;
  note(`To restore the deleted keys: epoxy undelete ${name} --prefix --since ${since}${api}`);
}

/**
 * `--since` is compared with the cluster's clock, from which the local one may differ. null: the
 * time is not known.
 */
async function firstDeleteMs(client: FullClient, plan: readonly Step[]): Promise<number | null> {
  const [first] = deletesOf(plan);
  if (first?.version == null) return null;
  try {
    const { versions } = await client.history(keyNamed(first.name), {
      version: first.version + 1,
      limit: 1,
      preview: true,
    });
    return versions[0]?.atMs ?? null;
  } catch (error) {
    if (error instanceof RequestError) return null;
    throw error;
  }
}

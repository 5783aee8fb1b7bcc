/** Prints what an import has done, or in a dry run would do. */

import type { ImportCounts, NamedKeys } from "../../admin/formats/import-writes.ts";
import { fromWire, toWire } from "../../epoxy-client/src/core/bytes.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { createJsonList } from "../json-list.ts";
import { drained, json, line, note, showKey } from "../output.ts";
import { diffOf, printable } from "./diff.ts";
import { keyNamed } from "./key-set.ts";
import type { Action, Step } from "./plan.ts";
import type { Problem } from "./problems.ts";

type Format = {
  readonly json?: boolean;
  readonly base64?: boolean;
  readonly dryRun?: boolean;
  readonly prune?: boolean;
};
type Outcome = {
  readonly leased: number;
  readonly atomic: boolean;
  readonly problems: readonly Problem[];
};

const NAMED_KEYS_MAX = 10;
/** What is said of one key, and of several. */
const NOTES = {
  unchanged: [
    "exists with another value than in the file, and was not changed. Give --if-absent to accept that, or --overwrite",
    "exist with another value than in the file, and were not changed. Give --if-absent to accept that, or --overwrite",
  ],
  kept: [
    "exists with another value or with a TTL, and is kept. Give --if-absent to accept that, or --overwrite",
    "exist with another value or with a TTL, and are kept. Give --if-absent to accept that, or --overwrite",
  ],
  pruned: ["was deleted", "were deleted"],
  madePermanent: ["loses its TTL, and becomes permanent", "lose their TTL, and become permanent"],
  skipped: [
    "is not written, because it is a lock or has a lease with a holder. Release or delete it first",
    "are not written, because they are locks or have a lease with a holder. Release or delete them first",
  ],
  held: [
    "is not written, because it is a semaphore, has a lease with a holder, or kept changing. Release or delete it first",
    "are not written, because they are semaphores, have a lease with a holder, or kept changing. Release or delete them first",
  ],
  spared: [
    "is not pruned, because it is a lock, has a lease, or was skipped in the source",
    "are not pruned, because they are locks, have a lease, or were skipped in the source",
  ],
} as const;

export function noteUnwritten({ different, skipped }: ImportCounts, format: Format): void {
  noteKeys(different, NOTES.unchanged, format);
  noteKeys(skipped, NOTES.held, format);
}

function noteKeys(
  { count, keys }: NamedKeys,
  [singular, plural]: readonly [string, string],
  format: Format,
): void {
  if (count === 0) return;
  note(`${quantity(count, `key ${singular}`, `keys ${plural}`)}:`);
  for (const key of keys) note(`  ${printable(showKey(toWire(fromWire(key)), format))}`);
  if (count > keys.length) note(`  and ${count - keys.length} more`);
}

export async function printPlan(
  plan: readonly Step[],
  { leased, atomic, problems }: Outcome,
  format: Format,
): Promise<void> {
  const named = (action: Action, among = plan): NamedKeys => {
    const steps = among.filter((step) => step.action === action);
    return {
      count: steps.length,
      keys: steps.slice(0, NAMED_KEYS_MAX).map(({ name }) => keyNamed(name)),
    };
  };
  const different = named("keep");
  const skipped = named("skip");
  const spared = named("spare");
  const losingLease = plan.filter(({ lease, ttlMs }) => lease !== undefined && ttlMs === undefined);
  const madePermanent = named("update", losingLease);
  const written = named("create").count + named("update").count;
  const pruned = named("delete");
  const deleted = pruned.count;
  const kept = named("same").count + different.count;
  const details = { ...(deleted > 0 && { pruned }), ...(problems.length > 0 && { problems }) };
  const summary = {
    written,
    deleted,
    kept,
    leased,
    different,
    skipped,
    spared,
    madePermanent,
    atomic,
    ...details,
  };
  const changes = format.dryRun ? plan.filter(({ action }) => action !== "same") : [];
  if (format.json && format.dryRun) {
    const list = createJsonList("changes");
    for (const { name, storedBytes: _, holderCheck: __, expiresAtMs: ___, ...step } of changes)
      await list.add([{ key: keyNamed(name), ...step }]);
    list.end({ ...summary, dryRun: true });
  } else if (format.json) json(summary);
  else {
    for (const step of changes) await printStep(step, format);
    const same = kept - different.count;
    const rest = [
      format.prune ? `, ${deleted} deleted` : "",
      same > 0 ? `, ${quantity(same, "was there already", "were there already")}` : "",
      different.count > 0 ? `, ${different.count} different but kept` : "",
    ].join("");
    line(`${quantity(written, "key")} ${format.dryRun ? "would be " : ""}written${rest}`);
  }
  if (!format.dryRun) noteKeys(pruned, NOTES.pruned, format);
  noteKeys(different, NOTES.kept, format);
  noteKeys(madePermanent, NOTES.madePermanent, format);
  noteKeys(skipped, NOTES.skipped, format);
  noteKeys(spared, NOTES.spared, format);
}

async function printStep(step: Step, format: Format): Promise<void> {
  const { action, name, value, previous, ttlMs } = step;
  const hunks = value === undefined || action === "skip" ? [] : diffOf(previous ?? "", value);
  const ttl = ttlMs === undefined ? [] : [`\\ TTL: ${Math.ceil(ttlMs / 1_000)} s`];
  line([`${action} ${printable(showKey(keyNamed(name), format))}`, ...ttl, ...hunks].join("\n"));
  await drained();
}

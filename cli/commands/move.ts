/** `epoxy cp` and `epoxy mv`. */

import {
  applyMove,
  isRefused,
  MoveConflict,
  type MoveReport,
  previewMove,
  skippedCount,
} from "../../admin/bulk/move.ts";
import {
  isSkipped,
  type Move,
  type SkipReason,
  type Step,
  skipReasons,
} from "../../admin/bulk/move-plan.ts";
import {
  type KeyWarning,
  keyWarnings,
  leavesContents,
  slashWarning,
} from "../../admin/bulk/move-warnings.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { type Context, parseKeyArgument, withClient } from "../context.ts";
import { CommandError, type ExitCode, exit, UsageError } from "../exit.ts";
import { absence, drained, json, line, note, showKey } from "../output.ts";
import { checkPrefix, type SplitNameOptions } from "../split-name.ts";
import { createTerminalLine } from "../wait-line.ts";

type Options = SplitNameOptions & {
  readonly [Name in "prefix" | "overwrite" | "ifAbsent" | "leased" | "dryRun" | "base64"]?: boolean;
};

const ADVICE: Partial<Record<SkipReason, string>> = {
  leased: " If none of them is a lock or a leader's key, give --leased.",
  exists: " Give --overwrite to replace such destinations, or --if-absent to keep them.",
  leaseEnded: " To include such a key, write it again with a new TTL.",
  contended: " Run the command again.",
};

export const cp = withClient<Options>((context, args) => run(context, args, true));
export const mv = withClient<Options>((context, args) => run(context, args, false));

async function run(
  context: Context<Options>,
  [source = "", destination = ""]: readonly string[],
  isCopy: boolean,
): Promise<ExitCode> {
  const { client, options } = context;
  const move: Move = {
    from: toWire(parseKeyArgument(source, options)),
    to: toWire(parseKeyArgument(destination, options)),
    isPrefix: options.prefix === true,
    isCopy,
    ifExists: options.overwrite ? "overwrite" : options.ifAbsent ? "skip" : "refuse",
    includesLeased: options.leased === true,
  };
  if (move.isPrefix) await checkPrefix(client, move.from, options);
  const verb = isCopy ? "copied" : "moved";
  const preview = await withProgress(context, (say) =>
    previewMove({ client, move }, async (report, steps) => {
      if (options.dryRun) await printSteps(context, steps);
      else if (!report.isAtomic) say(`${quantity(totalOf(report), "key")} checked`);
    }),
  ).catch((error: unknown) => {
    throw error instanceof InputError
      ? new UsageError(`${error.message}. Nothing was changed.`)
      : error;
  });
  if (isRefused(move, preview)) {
    if (context.json) json({ ...preview, done: 0, overwritten: 0, same: 0, warnings: undefined });
    noteSkipped(preview, move, options);
    throw new CommandError(
      `no key ${options.dryRun ? "would be" : "was"} ${verb}, because a destination exists`,
      exit.conditionNotMet,
    );
  }
  if (preview.done > 0) await noteNames(context, move, verb);
  noteWarnings(preview, options);
  if (!preview.isAtomic)
    note(
      `${totalOf(preview)} keys do not fit into one transaction. They are ${verb} page by page, which is not atomic.`,
    );
  const report = options.dryRun ? preview : await apply(context, move, preview, verb);
  const { done, overwritten, same, added } = report;
  // Concurrent writes may have changed the keys since the preview.
  if (JSON.stringify(report.warnings) !== JSON.stringify(preview.warnings))
    noteWarnings(report, options);
  if (context.json) json(report);
  if (totalOf(report) === 0 && !move.isPrefix)
    throw new CommandError(
      `${absence(parseKeyArgument(source, options))}. For a folder, give --prefix`,
      exit.conditionNotMet,
    );
  const details = `${overwritten > 0 ? `, ${overwritten} overwritten` : ""}${same > 0 ? `, ${quantity(same, "was there already", "were there already")}` : ""}`;
  if (!context.json)
    line(`${quantity(done, "key")} ${options.dryRun ? "would be " : ""}${verb}${details}`);
  if (totalOf(report) === 0)
    note(
      `No key has this prefix. ${/[*?]/.test(source) ? "A prefix has no wildcards: leave out * and ?." : "Check it with epoxy list."}`,
    );
  noteSkipped(report, move, options);
  if (added > 0)
    note(
      `${quantity(added, "key written below the source meanwhile is", "keys written below the source meanwhile are")} still there. Run the command again.`,
    );
  const skippedOnRequest = move.ifExists === "skip" ? (report.skipped.exists?.count ?? 0) : 0;
  // Scripts rely on a dry run not failing for the state of a lease.
  const onlyWarned = options.dryRun ? (report.skipped.leaseEnded?.count ?? 0) : 0;
  return skippedCount(report) + added > skippedOnRequest + onlyWarned
    ? exit.conditionNotMet
    : exit.done;
}

async function apply(
  context: Context<Options>,
  move: Move,
  preview: MoveReport,
  verb: string,
): Promise<MoveReport> {
  let done = 0;
  try {
    return await withProgress(context, (say) =>
      applyMove({ client: context.client, move }, preview, (report) => {
        done = report.done;
        if (!preview.isAtomic) say(`${totalOf(report)} of ${totalOf(preview)} keys`);
      }),
    );
  } catch (error) {
    if (error instanceof MoveConflict) throw new CommandError(error.message, exit.conditionNotMet);
    if (done > 0 || !preview.isAtomic)
      note(
        `At least ${done} of ${quantity(preview.done, "key was", "keys were")} ${verb}. Run the command again to continue.`,
      );
    throw error instanceof InputError ? new CommandError(error.message) : error;
  }
}

async function withProgress<T>(
  { json: isJson }: Context<Options>,
  work: (say: (text: string) => void) => Promise<T>,
): Promise<T> {
  const progress = createTerminalLine(!isJson);
  return work(progress.say).finally(progress.done);
}

async function printSteps(
  { options, json: isJson }: Context<Options>,
  steps: readonly Step[],
): Promise<void> {
  for (const { source, to, outcome } of steps) {
    const action = isSkipped(outcome) ? `skip:${outcome}` : outcome;
    if (isJson) json({ action, from: source.key, to });
    else line([action, showKey(source.key, options), showKey(to, options)].join("\t"));
  }
  await drained();
}

async function noteNames({ client }: Context<Options>, move: Move, verb: string): Promise<void> {
  const warning = slashWarning(move);
  if (warning !== null) note(warning);
  if (await leavesContents({ client, move }))
    note(
      `Only the key with the folder's name is ${verb}. For the keys in the folder, give --prefix.`,
    );
}

function noteWarnings({ warnings = {} }: MoveReport, options: Options): void {
  for (const [warning, { count, from, to }] of Object.entries(warnings)) {
    note(`${quantity(count, "key")} with a warning: ${keyWarnings[warning as KeyWarning]}.`);
    note(
      `  ${showKey(from, options)} to ${showKey(to, options)}${count > 1 ? `, and ${count - 1} more` : ""}`,
    );
  }
}

function noteSkipped({ skipped }: MoveReport, { ifExists }: Move, options: Options): void {
  for (const reason of Object.keys(skipped) as SkipReason[]) {
    const { count = 0, keys = [] } = skipped[reason] ?? {};
    const advice = reason === "exists" && ifExists === "skip" ? "" : (ADVICE[reason] ?? "");
    note(`${quantity(count, "key")} skipped: ${skipReasons[reason]}.${advice}`);
    for (const key of keys) note(`  ${showKey(key, options)}`);
    if (count > keys.length) note(`  and ${count - keys.length} more`);
  }
}

function totalOf(report: MoveReport): number {
  return report.done + skippedCount(report);
}

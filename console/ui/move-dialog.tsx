/**
 * Copies or moves a key or a prefix, as `epoxy cp` and `epoxy mv` do. It shows a preview before it
 * changes anything.
 */
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import {
  applyMove,
  isRefused,
  MoveConflict,
  type MoveReport,
  previewMove,
  skippedCount,
} from "../../admin/bulk/move.ts";
import type { Mover } from "../../admin/bulk/move-pages.ts";
import { type Move, type SkipReason, skipReasons } from "../../admin/bulk/move-plan.ts";
import {
  type KeyWarning,
  keyWarnings,
  leavesContents,
  slashWarning,
} from "../../admin/bulk/move-warnings.ts";
import { refuseSplitName } from "../../admin/bulk/split-name.ts";
import type { WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { hasHiddenCharacters, labelOf, lineOf } from "../core/bytes.ts";
import { formatCount, formatKeysDone, plural } from "../core/format.ts";
import { hrefOf } from "../core/router.ts";
import { useSession } from "../core/session.ts";
import { useAction } from "../core/use-action.ts";
import { useCloseSignal } from "../core/use-close-signal.ts";
import { Dialog } from "./dialog.tsx";
import { KeyNames } from "./key-names.tsx";
import { LocksWarning } from "./lock-warning.tsx";
import { type Approval, createApproval } from "./move-approval.ts";
import { Notice, type Tone } from "./notice.tsx";
import { useSplitName } from "./split-name.tsx";

type Props = {
  readonly from: WireBytes;
  readonly isPrefix: boolean;
  onClose(): void;
  onDone(message: ComponentChildren, tone?: Tone): void;
};
type Fields = Pick<Move, "isCopy" | "ifExists" | "includesLeased"> & { readonly to: string };

type Previewed = MoveReport & { readonly leavesContents: boolean; readonly approval: Approval };

const IF_EXISTS = { refuse: "Change nothing", skip: "Skip that key", overwrite: "Overwrite it" };

export function MoveDialog({ from, isPrefix, onClose, onDone }: Props): JSX.Element {
  const { client, may } = useSession();
  const signal = useCloseSignal();
  const mayMove = may("write", from);
  // A text field cannot hold every key.
  const [fields, setFields] = useState<Fields>({
    to: lineOf(from) === from ? from : "",
    isCopy: !mayMove,
    ifExists: "refuse",
    includesLeased: false,
  });
  const [preview, setPreview] = useState<Previewed | null>(null);
  const [result, setResult] = useState<MoveReport | null>(null);
  const [keysSeen, setKeysSeen] = useState(0);
  const { isBusy, isRetry, error, run } = useAction();
  const { allowsSplitName, errorNotice } = useSplitName(error);
  const move = { ...fields, from, isPrefix };
  const [verb, doing] = fields.isCopy ? ["Copy", "Copying"] : ["Move", "Moving"];
  const onPage = (report: MoveReport): void => setKeysSeen(report.done + skippedCount(report));
  const summaryOf = (report: MoveReport) => (
    <Summary move={move} report={report} isRetry={isRetry} />
  );
  const proceed = async (): Promise<void> => {
    setKeysSeen(0);
    if (!may("write", move.to)) throw new Error("this token may not write the destination");
    if (isPrefix && !allowsSplitName) await refuseSplitName(client, from, signal);
    const mover = { client, move, signal };
    if (preview === null) return setPreview(await previewOf(mover, onPage));
    const approved = { ...mover, isApproved: preview.approval.covers };
    const report = await applyMove(approved, preview, onPage).catch((failure: unknown) => {
      if (failure instanceof MoveConflict) setPreview(null);
      throw failure;
    });
    if (skippedCount(report) + report.added === 0) onDone(summaryOf(report));
    else setResult(report);
  };
  const change = (changed: Partial<Fields>): void => {
    setFields((last) => ({ ...last, ...changed }));
    setPreview(null);
  };
  const title = `Copy or move a ${isPrefix ? "prefix" : "key"}`;
  if (result !== null)
    return (
      <Dialog title={title} closeLabel="Close" onClose={() => onDone(summaryOf(result))}>
        <Notice tone="good">{summaryOf(result)}</Notice>
        <Skipped report={result} />
      </Dialog>
    );
  const isWriting = isBusy && preview !== null;
  const canProceed = preview === null || (preview.done > 0 && !isRefused(move, preview));
  const submit = {
    label: preview === null ? "Preview" : `${verb} ${plural(preview.done, "key")}`,
    isDisabled: isWriting || !canProceed,
    isBusy,
  };
  const stop = (): void =>
    onDone(
      `Stopped after at least ${plural(keysSeen, "key")}. A request in flight may still be applied.`,
      "warning",
    );
  return (
    <Dialog
      title={title}
      onClose={onClose}
      onStop={isWriting && stop}
      onSubmit={() => canProceed && run(proceed)}
      submit={submit}
    >
      <p>
        From <span class="bytes">{labelOf(from, 300)}</span>
      </p>
      <MoveFields fields={fields} mayMove={mayMove} isDisabled={isBusy} onChange={change} />
      {preview !== null && slashWarning(move) !== null && (
        <Notice tone="warning">{slashWarning(move)}</Notice>
      )}
      {preview !== null && <Preview move={move} report={preview} />}
      {isBusy && (
        <p role="status">{`${isWriting ? doing : "Checking"}… ${plural(keysSeen, "key")} so far`}</p>
      )}
      {errorNotice}
      {error !== null && !isBusy && preview?.isAtomic === false && (
        <p>It is safe to start again, which continues with the keys that are left.</p>
      )}
    </Dialog>
  );
}

async function previewOf(mover: Mover, onPage: (report: MoveReport) => void): Promise<Previewed> {
  const approval = createApproval(mover.move);
  const report = await previewMove(mover, (soFar, steps) => {
    for (const step of steps) approval.add(step);
    onPage(soFar);
  });
  return { ...report, approval, leavesContents: await leavesContents(mover) };
}

type SummaryProps = { readonly move: Move; readonly report: MoveReport; readonly isRetry: boolean };

function Summary({ move: { to, isCopy, isPrefix }, report, isRetry }: SummaryProps): JSX.Element {
  const { done, overwritten } = report;
  return (
    <>
      {/* A copy also counts the keys that it finds at their destinations. */}
      {formatKeysDone(isCopy ? "Copied" : "Moved", done, isRetry && !isCopy)} to{" "}
      <a
        class="bytes"
        href={isPrefix ? hrefOf("keys", { prefix: to }) : hrefOf("key", { key: to })}
      >
        {labelOf(to, 100)}
      </a>
      .{overwritten > 0 && ` Overwrote ${plural(overwritten, "existing key")}.`}
    </>
  );
}

type FieldsProps = {
  readonly fields: Fields;
  readonly mayMove: boolean;
  readonly isDisabled: boolean;
  onChange(change: Partial<Fields>): void;
};

function MoveFields({ fields: { to }, mayMove, isDisabled, onChange }: FieldsProps): JSX.Element {
  return (
    <fieldset class="stack" disabled={isDisabled}>
      <label class="field">
        Destination
        <input
          class="bytes"
          required
          autocomplete="off"
          autocapitalize="off"
          value={to}
          onInput={(e) => onChange({ to: e.currentTarget.value })}
        />
      </label>
      {hasHiddenCharacters(to) && (
        <Notice tone="warning">
          The destination has spaces or characters that are easy to overlook:{" "}
          <span class="bytes">{labelOf(to)}</span>
        </Notice>
      )}
      <label class="field">
        Action
        <select onChange={(e) => onChange({ isCopy: e.currentTarget.value === "Copy" })}>
          {mayMove && <option>Move</option>}
          <option>Copy</option>
        </select>
      </label>
      <label class="field">
        If a destination exists
        <select onChange={(e) => onChange({ ifExists: e.currentTarget.value as Move["ifExists"] })}>
          {Object.entries(IF_EXISTS).map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      </label>
      <label>
        <input
          type="checkbox"
          onChange={(e) => onChange({ includesLeased: e.currentTarget.checked })}
        />{" "}
        Include keys with a lease other than a TTL. I have checked that none is a lock.
      </label>
    </fieldset>
  );
}

function Preview({
  move,
  report,
}: {
  readonly move: Move;
  readonly report: Previewed;
}): JSX.Element {
  const { done, overwritten, isAtomic } = report;
  const verb = move.isCopy ? "copied" : "moved";
  const how = isAtomic ? "in one transaction." : "page by page. This is not atomic.";
  const isPossible = done > 0 && !isRefused(move, report);
  return (
    <>
      <Notice tone={isPossible && isAtomic && overwritten === 0 ? "neutral" : "warning"}>
        {isPossible ? `${plural(done, "key")} will be ${verb} ${how}` : `No key can be ${verb}.`}
        {overwritten > 0 && (
          <strong> {plural(overwritten, "existing key")} will be overwritten.</strong>
        )}
      </Notice>
      <LocksWarning locks={report.approval.locks} />
      {done + skippedCount(report) === 0 && (
        <Notice tone="warning">
          {move.isPrefix
            ? "No key has this prefix. A prefix has no wildcards."
            : "The key is absent."}
        </Notice>
      )}
      {report.leavesContents && (
        <Notice tone="warning">
          Only the key with the folder's name is {verb}. For the keys in the folder, open the folder
          and start there.
        </Notice>
      )}
      {Object.entries(report.warnings ?? {}).map(([warning, { count, from, to }]) => (
        <Notice key={warning} tone="warning">
          {plural(count, "key")} with a warning: {keyWarnings[warning as KeyWarning]}.
          <p>
            <span class="bytes">{labelOf(from, 100)}</span> to{" "}
            <span class="bytes">{labelOf(to, 100)}</span>
            {count > 1 && `, and ${formatCount(count - 1)} more`}
          </p>
        </Notice>
      ))}
      <Skipped report={report} />
    </>
  );
}

function Skipped({ report: { skipped, added } }: { readonly report: MoveReport }): JSX.Element {
  return (
    <>
      {Object.entries(skipped).map(([reason, { count, keys }]) => (
        <Notice key={reason} tone="warning">
          {plural(count, "key")} skipped: {skipReasons[reason as SkipReason]}.
          <KeyNames count={count} keys={keys} />
        </Notice>
      ))}
      {added > 0 && (
        <Notice tone="warning">
          The source has {plural(added, "key")} more, written meanwhile. Move it again.
        </Notice>
      )}
    </>
  );
}

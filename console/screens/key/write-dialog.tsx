/**
 * The review of a conditional write: its diff, then a conflict or an unknown outcome if there is
 * one.
 */
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { areSame, type WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { OutcomeUnknown } from "../../../epoxy-client/src/core/errors.ts";
import {
  flagsOf,
  restoredValue,
  withHeader,
  withoutHeader,
} from "../../../epoxy-client/src/history/consul-header.ts";
import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { labelOf } from "../../core/bytes.ts";
import { useAction } from "../../core/use-action.ts";
import { ConsulNote } from "../../ui/consul.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Diff } from "../../ui/editor.tsx";
import { LeaseWarning } from "../../ui/lease-warning.tsx";
import { LockWarning } from "../../ui/lock-warning.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { KeyState, LiveKey } from "./use-key.ts";
import { brokenJsonError, modeFor, toEditable } from "./value-text.ts";
import { ValueView } from "./value-view.tsx";

type Props = {
  readonly live: LiveKey;
  /** Only the first one counts: a write never replaces a version that the user has not seen. */
  readonly base: KeyState;
  /** A later state that a conflict has shown the user. It replaces `base` as the condition. */
  readonly reviewed?: KeyState | undefined;
  /** Without the Consul gateway's header. null deletes the key. */
  readonly value: WireBytes | null;
  /**
   * For a restore: the earlier value as it was stored. Otherwise the key keeps its Consul flags,
   * even if it is deleted during the edit.
   */
  readonly past?: WireBytes;
  readonly verb: "Save" | "Restore" | "Delete";
  readonly valueLabel?: string;
  onConflict?(current: KeyState): void;
  onClose(): void;
  onWritten(): void;
};

export function WriteDialog({
  live,
  value,
  past,
  verb,
  valueLabel = "Your value",
  reviewed,
  onConflict,
  onClose,
  onWritten,
  ...given
}: Props): JSX.Element {
  const [{ base, isConflict, hadLease }, setCondition] = useState({
    base: reviewed ?? given.base,
    isConflict: false,
    hadLease: given.base.lease !== undefined,
  });
  const { isBusy, error, run } = useAction();
  const flags = flagsOf(base.value ?? given.base.value);
  const stored = useMemo(() => {
    if (past !== undefined) return restoredValue(past, base.value);
    return value === null ? null : withHeader(value, flags, base.value);
  }, [value, past, flags, base]);
  const baseValue = useMemo(() => withoutHeader(base.value), [base]);
  const isOpen = useIsMounted();
  const submit = async (): Promise<void> => {
    const current = await live.write(base, stored);
    // The user may have gone back and typed more, which `onWritten` would discard.
    if (!isOpen.current) return;
    if (current === null) return onWritten();
    onConflict?.(current);
    setCondition({
      base: current,
      isConflict: true,
      hadLease: hadLease || base.lease !== undefined,
    });
  };
  // After a conflict the same button overwrites, so it must not keep the focus.
  const conflict = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => conflict.current?.focus(), [base]);
  const jsonError = useMemo(
    () => (value === null ? null : brokenJsonError(baseValue, value)),
    [baseValue, value],
  );
  const isUnknown = error instanceof OutcomeUnknown;
  const afterConflict =
    base.value === null
      ? "Create the key again"
      : `${value === null ? "Delete" : "Overwrite"} version ${base.version}`;
  const button = (
    <button
      type="submit"
      class={value === null || isConflict || jsonError !== null ? "danger" : "primary"}
      aria-busy={isBusy}
      onClick={ignoreRepeatedClick}
    >
      {isBusy
        ? "Writing…"
        : isUnknown
          ? "Retry"
          : isConflict
            ? afterConflict
            : jsonError === null
              ? verb
              : `${verb} anyway`}
    </button>
  );
  const isGone = value === null && base.value === null;
  return (
    <Dialog
      title={`${verb} ${labelOf(live.key, 80)}`}
      isWide={value !== null}
      closeLabel={verb === "Save" ? "Back to the editor" : isUnknown || isGone ? "Close" : "Cancel"}
      onClose={onClose}
      onSubmit={() => run(submit)}
      actions={isGone ? undefined : button}
    >
      {isConflict && (
        <div ref={conflict} class="key-conflict" tabIndex={-1}>
          <ConflictNotice current={base} />
        </div>
      )}
      <LockWarning name={live.key} state={base} change={value === null ? "delete" : "write"} />
      {value !== null && base.lease === undefined && (
        <LeaseWarning
          name={live.key}
          earlierLease={hadLease ? "ended" : verb === "Restore" ? "unknown" : "none"}
        />
      )}
      {jsonError !== null && (
        <Notice tone="warning">
          <strong>The new value is not valid JSON,</strong> and version {base.version} is. Programs
          that read this key may fail: {jsonError}
        </Notice>
      )}
      {stored !== null && <Comparison base={base} stored={stored} valueLabel={valueLabel} />}
      {value === null && baseValue !== null && <DeletionPreview base={base} value={baseValue} />}
      <ErrorNotice error={error} />
      {isUnknown && (
        <p>
          A retry is safe. It uses the same idempotency key, so the change is applied at most once.
        </p>
      )}
    </Dialog>
  );
}

function useIsMounted(): { readonly current: boolean } {
  const isMounted = useRef(true);
  useLayoutEffect(() => {
    return () => {
      isMounted.current = false;
    };
  }, []);
  return isMounted;
}

/** The second click of a double click could confirm a conflict that the user has not seen. */
function ignoreRepeatedClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault();
}

function ConflictNotice({ current }: { readonly current: KeyState }): JSX.Element {
  return (
    <Notice tone="warning">
      <strong>Conflict.</strong> The key was{" "}
      {current.value === null ? "deleted" : `changed to version ${current.version}`} in the
      meantime, so this request wrote nothing.
    </Notice>
  );
}

type DeletionProps = {
  readonly base: KeyState;
  /** Without the Consul gateway's header. */
  readonly value: WireBytes;
};

function DeletionPreview({ base, value }: DeletionProps): JSX.Element {
  return (
    <>
      <p>
        This deletes version {base.version}. It can be restored only while it is in the history.
      </p>
      <ConsulNote header={consulValueOf(base.value)} />
      <ValueView value={value} format={modeFor(value)} />
    </>
  );
}

type ComparisonProps = {
  readonly base: KeyState;
  readonly stored: WireBytes;
  readonly valueLabel: string;
};

function Comparison({ base, stored, valueLabel }: ComparisonProps): JSX.Element {
  const { before, after, isSame } = useMemo(() => {
    const old = withoutHeader(base.value);
    const value = withoutHeader(stored);
    const mode = modeFor(old, value);
    return {
      before: toEditable(old, mode),
      after: toEditable(value, mode),
      isSame: areSame(base.value, stored),
    };
  }, [base, stored]);
  const consulEffect = useMemo(() => consulEffectOf(base.value, stored), [base, stored]);
  return (
    <>
      {isSame && (
        <Notice tone="neutral">Both values are the same. Writing changes only the version.</Notice>
      )}
      <Diff
        before={{
          label: base.value === null ? "No value" : `Version ${base.version}`,
          text: before,
        }}
        after={{ label: valueLabel, text: after }}
      />
      <p class="muted">
        The value is written only if the key{" "}
        {base.value === null ? "is still absent" : `still has version ${base.version}`}.
        {base.lease !== undefined && " The key keeps its lease. It will expire with that lease."}
      </p>
      {consulEffect !== null && <p class="muted">{consulEffect}</p>}
    </>
  );
}

function consulEffectOf(replaced: WireBytes | null, stored: WireBytes): string | null {
  const before = consulValueOf(replaced);
  const after = consulValueOf(stored);
  if (before === null && after === null) return null;
  const from = before?.flags ?? 0n;
  const to = after?.flags ?? 0n;
  const lock =
    after?.session == null
      ? "is written without a lock"
      : `stays locked by session ${after.session}`;
  return `Consul's flags ${from === to ? "stay" : `change from ${from} to`} ${to}, and the key ${lock}.`;
}

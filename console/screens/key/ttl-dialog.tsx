/** Sets or removes the TTL of a key, by writing its value again with another lease or with none. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import { NothingHappened, OutcomeUnknown } from "../../../epoxy-client/src/core/errors.ts";
import { parseDuration } from "../../../lib/input/time.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import { labelOf } from "../../core/bytes.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useIdempotencyKey } from "../../core/use-idempotency-key.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { LockWarning } from "../../ui/lock-warning.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { KeyState } from "./use-key.ts";

type Props = {
  readonly name: WireBytes;
  /** Only the first one counts: a write never replaces a version that the user has not seen. */
  readonly state: KeyState & { readonly value: WireBytes };
  onClose(): void;
};

/** As for `--ttl` of the command. */
const TTL_MS_MIN = 2_000;

export function TtlDialog({ name, state, onClose }: Props): JSX.Element {
  const { client } = useSession();
  const [{ value, version, lease }] = useState(state);
  const [duration, setDuration] = useState("1h");
  const { isBusy, error, run } = useAction();
  const withIdempotencyKey = useIdempotencyKey();
  const write = async (ttlMs: number | undefined): Promise<void> => {
    await withIdempotencyKey([ttlMs], (idempotencyKey) =>
      client.put(name, value, { ifVersion: version, ttlMs, idempotencyKey }),
    );
    // A put with a TTL does this itself. If it fails, the lease expires without a key.
    if (ttlMs === undefined && lease !== undefined)
      await client.revokeLease(lease, { ifUnused: true }).catch(() => false);
    onClose();
  };
  const actions = (
    <>
      {lease !== undefined && (
        <button type="button" disabled={isBusy} onClick={() => run(() => write(undefined))}>
          Remove the TTL
        </button>
      )}
      <button type="submit" class="primary" disabled={isBusy}>
        Set the TTL
      </button>
    </>
  );
  const submit = (): void => run(async () => write(ttlOf(duration)));
  return (
    <Dialog
      title={`TTL of ${labelOf(name, 80)}`}
      onClose={onClose}
      onSubmit={submit}
      actions={actions}
    >
      <label class="field">
        Delete the key after
        <input
          required
          autocomplete="off"
          autocapitalize="off"
          value={duration}
          onInput={(event) => setDuration(event.currentTarget.value)}
        />
      </label>
      <p class="muted">
        Enter a duration such as 90s, 1.5h or 2 days. The TTL counts from now, and is at most 7
        days. The value is written again if the key still has version {version}.
      </p>
      <LockWarning name={name} state={{ value, version, lease }} change="ttl" />
      {error instanceof NothingHappened && error.code === "preconditionFailed" ? (
        <Notice tone="bad">
          The key has changed since this dialog was opened, so nothing was written. Close it, and
          check the key.
        </Notice>
      ) : (
        <ErrorNotice error={error} />
      )}
      {error instanceof OutcomeUnknown && (
        <p>A retry with the same TTL is safe: the change is applied at most once.</p>
      )}
    </Dialog>
  );
}

/** A number without a unit is refused, since the wrong unit would delete the key early. */
function ttlOf(text: string): number {
  const ttlMs = parseDuration(text);
  if (ttlMs !== null && ttlMs >= TTL_MS_MIN && ttlMs <= fixedLimits.leaseTtlMsMax)
    return Math.round(ttlMs);
  throw new Error(
    "the TTL must be a duration with a unit, such as 90s or 1.5h, from 2 seconds to 7 days",
  );
}

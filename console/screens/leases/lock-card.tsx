/** The holders and waiters of a lock, a semaphore or a leadership. */
import type { JSX } from "preact";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import type { ConsulValue } from "../../../lib/input/consul-value.ts";
import { labelOf } from "../../core/bytes.ts";
import { formatCount } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { ConsulFacts } from "../../ui/consul.tsx";
import { Card, Empty } from "../../ui/layout.tsx";
import { Badge, ErrorNotice, Notice } from "../../ui/notice.tsx";
import { LeaseLink } from "./lease-link.tsx";
import { type Lock, readLock } from "./read-lock.ts";

const POLL_MS = 3_000;
/** For the holders, and again for the waiters. */
const ROWS_MAX = 50;
const OWNER_CHARACTERS_MAX = 100;

export function LockCard({ name }: { readonly name: WireBytes }): JSX.Element {
  const session = useSession();
  const { data: lock, error } = useLoad(
    (signal) => readLock(session, name, signal),
    [name],
    POLL_MS,
  );
  const isSemaphore = lock !== undefined && lock.limit > 1;
  return (
    <Card title={`${isSemaphore ? "Semaphore" : "Lock"} ${labelOf(name, 100)}`}>
      <ErrorNotice error={error} />
      {lock === undefined ? error === null && <Empty>Loading…</Empty> : <Status lock={lock} />}
    </Card>
  );
}

function ConsulStatus({ consul }: { readonly consul: ConsulValue }): JSX.Element {
  return (
    <>
      <dl class="facts">
        <ConsulFacts header={consul} />
      </dl>
      <p class="muted">
        A Consul client wrote this key. Epoxy's own locks on this name wait until the key is
        deleted.
      </p>
    </>
  );
}

function Status({
  lock: { limit, holders, waiters, fencingToken },
}: {
  readonly lock: Lock;
}): JSX.Element {
  if (holders.length + waiters.length === 0)
    return <Empty>No client holds this name, and none is in its queue.</Empty>;
  const [first] = holders;
  const consul = first?.lease === null ? consulValueOf(first.owner) : null;
  if (consul !== null) return <ConsulStatus consul={consul} />;
  const rows = [
    ...holders.slice(0, ROWS_MAX).map((each) => ({
      ...each,
      holds: true,
      state: limit > 1 ? `Holds slot ${each.slot}` : "Holder",
    })),
    ...waiters
      .slice(0, ROWS_MAX)
      .map((each, i) => ({ ...each, holds: false, state: `Waiter ${i + 1}` })),
  ];
  const facts = [
    ["Holders", `${holders.length} of ${limit}`],
    ["Waiters in the queue", formatCount(waiters.length)],
    [
      limit > 1 ? "Newest fencing token" : "Fencing token",
      fencingToken === null ? "Not known" : String(fencingToken),
    ],
  ];
  return (
    <>
      <dl class="facts">
        {facts.map(([term, value]) => (
          <div key={term}>
            <dt>{term}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {holders.some(({ lease }) => lease === null) && (
        <Notice tone="warning">
          The key has no lease, so it never expires. No client can acquire it until the key is
          deleted.
        </Notice>
      )}
      <table class="stacked">
        <thead>
          <tr>
            <th>State</th>
            <th>Owner</th>
            <th>Lease</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ state, holds, owner, lease }) => (
            <tr key={state}>
              <td>
                <Badge tone={holds ? "good" : "neutral"}>{state}</Badge>
              </td>
              <td data-label="Owner" class="bytes">
                {labelOf(owner, OWNER_CHARACTERS_MAX)}
              </td>
              <td data-label="Lease">{lease === null ? "None" : <LeaseLink id={lease} />}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length < holders.length + waiters.length && (
        <p class="muted">Only the first {ROWS_MAX} holders and waiters are listed.</p>
      )}
    </>
  );
}

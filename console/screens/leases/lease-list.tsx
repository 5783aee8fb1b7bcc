/** One page of the leases, in the order of their ids. */
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { parseLockKey } from "../../../epoxy-client/src/client.ts";
import type { LeasesView } from "../../../server/console/leases-view.ts";
import { binaryOf, labelOf } from "../../core/bytes.ts";
import { hrefOf, navigate } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card, Empty, KeyLink, PageHeader } from "../../ui/layout.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";
import { Countdown } from "./countdown.tsx";
import { LeaseLink } from "./lease-link.tsx";
import { LEASE_ID } from "./read-lease.ts";

const POLL_MS = 2_000;
const KEYS_SHOWN = 3;

export function LeaseList({ after }: { readonly after: string }): JSX.Element {
  const session = useSession();
  const load = async (signal: AbortSignal) => {
    const view = await session.get<LeasesView>(
      "/console/leases",
      { after: after || undefined },
      signal,
    );
    return { ...view, receivedMs: performance.now() };
  };
  const { data, error } = useLoad(load, [after], POLL_MS);
  const pages = (
    <>
      {after !== "" && <a href={hrefOf("leases")}>First page</a>}
      {data?.hasMore === true && (
        <a href={hrefOf("leases", { after: data.leases.at(-1)?.id })}>Next page</a>
      )}
    </>
  );
  const none =
    after === ""
      ? "There are no leases. Locks, elections and keys with a TTL create them."
      : "There are no more leases.";
  return (
    <>
      <PageHeader title="Leases and locks" actions={<Find />}>
        The keys of a lease are deleted when its holder stops renewing it.
      </PageHeader>
      <ErrorNotice error={error} />
      <Card title="Leases" actions={pages}>
        {data === undefined && (
          <Empty>{error === null ? "Loading…" : "The leases could not be loaded."}</Empty>
        )}
        {data?.leases.length === 0 && <Empty>{none}</Empty>}
        {data !== undefined && data.leases.length > 0 && (
          <Table leases={data.leases} receivedMs={data.receivedMs} />
        )}
      </Card>
    </>
  );
}

function Find(): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const find = (event: Event): void => {
    event.preventDefault();
    const text = input.current?.value ?? "";
    navigate(
      hrefOf("leases", LEASE_ID.test(text.trim()) ? { lease: text.trim() } : { lock: text }),
    );
  };
  return (
    <form class="actions" onSubmit={find}>
      <input
        ref={input}
        aria-label="Lease id or lock name"
        placeholder="Lease id or lock name"
        autocomplete="off"
        autocapitalize="off"
        required
      />
      <button type="submit">Find</button>
    </form>
  );
}

function Table({
  leases,
  receivedMs,
}: Pick<LeasesView, "leases"> & { readonly receivedMs: number }): JSX.Element {
  return (
    <table class="stacked leases">
      <thead>
        <tr>
          <th>Lease</th>
          <th>Time left</th>
          <th>Keys</th>
        </tr>
      </thead>
      <tbody>
        {leases.map((lease) => (
          <tr key={lease.id}>
            <td>
              <LeaseLink id={lease.id} />
            </td>
            <td>
              <Countdown ttlMs={lease.ttlMs} leftMs={lease.leftMs} receivedMs={receivedMs} />
            </td>
            <td>
              <Keys keys={lease.keys} hasMoreKeys={lease.hasMoreKeys} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Keys({
  keys,
  hasMoreKeys,
}: Pick<LeasesView["leases"][number], "keys" | "hasMoreKeys">): JSX.Element {
  const parts = keys.flatMap((key) => parseLockKey(key) ?? []);
  const [part] = parts;
  const others = keys.filter(
    (key) =>
      parseLockKey(key) === null && (part === undefined || binaryOf(key) !== binaryOf(part.name)),
  );
  const hidden = others.length - KEYS_SHOWN;
  return (
    <>
      {keys.length === 0 && <span class="muted">No keys</span>}
      {part !== undefined && (
        <p>
          <span class="muted">Lock or semaphore </span>
          <a class="bytes" href={hrefOf("leases", { lock: part.name })}>
            {labelOf(part.name)}
          </a>
        </p>
      )}
      {others.slice(0, KEYS_SHOWN).map((key) => (
        <p key={binaryOf(key)}>
          <KeyLink name={key} />
        </p>
      ))}
      {(hasMoreKeys || hidden > 0) && (
        <p class="muted">{hasMoreKeys ? "and more" : `and ${hidden} more`}</p>
      )}
    </>
  );
}

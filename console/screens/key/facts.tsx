/** The facts above the tabs of a key: its version, size, lease, TTL and status. */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { fromWire } from "../../../epoxy-client/src/core/bytes.ts";
import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { formatBytes } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { isTokenRefused, useSession } from "../../core/session.ts";
import { ConsulFacts } from "../../ui/consul.tsx";
import { Badge } from "../../ui/notice.tsx";
import { TtlFact } from "./ttl-fact.tsx";
import type { KeyState, LiveKey } from "./use-key.ts";

export function Facts({
  live,
  state,
  hasDraft,
}: {
  readonly live: LiveKey;
  readonly state: KeyState;
  readonly hasDraft: boolean;
}): JSX.Element {
  const { may } = useSession();
  const { value, version, lease } = state;
  const size = useMemo(() => (value === null ? "–" : formatBytes(fromWire(value).length)), [value]);
  const consul = useMemo(() => consulValueOf(value), [value]);
  const fallback = isTokenRefused(live.watch.error) ? "Stopped" : "Polling";
  const leaseText = <span class="bytes">{lease}</span>;
  return (
    <dl class="facts">
      <div>
        <dt>Version</dt>
        <dd>{version === 0 ? "–" : version}</dd>
      </div>
      <div>
        <dt>Size</dt>
        <dd>{size}</dd>
      </div>
      <div>
        <dt>Lease</dt>
        <dd>
          {lease === undefined ? (
            "None"
          ) : may("read") ? (
            <a href={hrefOf("leases", { lease })}>{leaseText}</a>
          ) : (
            leaseText
          )}
        </dd>
      </div>
      <TtlFact name={live.key} state={state} />
      <ConsulFacts header={consul} />
      <div>
        <dt>Status</dt>
        <dd>
          {live.watch.isLive ? (
            <Badge tone="good">Live</Badge>
          ) : (
            <Badge tone="neutral">{live.watch.error === null ? "Connecting" : fallback}</Badge>
          )}{" "}
          {hasDraft && <Badge tone="warning">Unsaved draft</Badge>}
        </dd>
      </div>
    </dl>
  );
}

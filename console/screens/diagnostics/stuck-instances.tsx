import type { JSX } from "preact";
import type { ClusterState } from "../../core/cluster.ts";
import { formatDuration } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { Card, Empty } from "../../ui/layout.tsx";
import { useRecovery } from "./use-recovery.tsx";

type Stuck = {
  readonly instance: string;
  readonly names: readonly string[];
  readonly sinceMs: number;
  readonly recoveries: number;
};

export function StuckInstances({ state }: { readonly state: ClusterState }): JSX.Element {
  const { isAllowed, isBusy, notice, recover } = useRecovery();
  const rows = stuckIn(state);
  return (
    <Card title="Stuck instances">
      <p class="muted">
        An instance is an entry of the replicated log. One that stays undecided blocks later writes
        to its keys. The voters recover it by themselves once they have a quorum.
      </p>
      {notice}
      {rows.length === 0 ? (
        <Empty>No instance is stuck.</Empty>
      ) : (
        <table class="stacked">
          <thead>
            <tr>
              <th scope="col">Instance</th>
              <th scope="col">Undecided in</th>
              <th scope="col">For</th>
              <th scope="col">Recovery attempts</th>
              {isAllowed && <td />}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ instance, names, sinceMs, recoveries }) => (
              <tr key={instance}>
                <th scope="row">
                  <a href={hrefOf("diagnostics", { instance })}>{instance}</a>
                </th>
                <td data-label="Undecided in">{names.join(", ")}</td>
                <td data-label="For">{formatDuration(sinceMs)}</td>
                <td data-label="Recovery attempts">{recoveries}</td>
                {isAllowed && (
                  <td class="number">
                    <button
                      type="button"
                      class="small"
                      aria-label={`Recover ${instance}`}
                      disabled={isBusy}
                      onClick={() => recover(instance)}
                    >
                      Recover
                    </button>
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  );
}

/** One row for each instance, the oldest first. */
function stuckIn({ cluster, datacenters }: ClusterState): Stuck[] {
  const rows = new Map<string, Stuck>();
  for (const { id, name } of cluster.replicas)
    for (const { instance, sinceMs, recoveries } of datacenters.find((each) => each.id === id)?.own
      ?.stuck ?? []) {
      const row = rows.get(instance) ?? { names: [], sinceMs: 0, recoveries: 0 };
      rows.set(instance, {
        instance,
        names: [...row.names, name],
        sinceMs: Math.max(row.sinceMs, sinceMs),
        recoveries: row.recoveries + recoveries,
      });
    }
  return [...rows.values()].sort((a, b) => b.sinceMs - a.sinceMs);
}

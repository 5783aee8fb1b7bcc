/** The build of each process, and the upgrade of the cluster's format. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ClusterState } from "../../core/cluster.ts";
import { useSession } from "../../core/session.ts";
import { Card } from "../../ui/layout.tsx";
import { Notice } from "../../ui/notice.tsx";
import { UpgradeDialog } from "./upgrade-dialog.tsx";

export function Builds({ state }: { readonly state: ClusterState }): JSX.Element {
  const { may } = useSession();
  const [isOpen, setOpen] = useState(false);
  const [upgradedTo, setUpgradedTo] = useState<number | null>(null);
  const { cluster, datacenters, newestFormat } = state;
  const { format } = cluster;
  const canUpgrade = cluster.clusterId !== null && newestFormat > format;
  const upgrade = (
    <button type="button" class="primary" onClick={() => setOpen(true)}>
      Upgrade the format
    </button>
  );
  return (
    <Card title="Builds and formats" actions={canUpgrade && may("admin") ? upgrade : undefined}>
      {upgradedTo !== null && (
        <Notice tone="good">The cluster was upgraded to format {upgradedTo}.</Notice>
      )}
      <p>
        The cluster has <strong>format {format}</strong>
        {canUpgrade
          ? `, and this server supports format ${newestFormat}. Upgrade once no datacenter needs its previous build any more.`
          : ". This server supports no newer one."}
      </p>
      <table class="stacked builds">
        <thead>
          <tr>
            <th scope="col">Datacenter</th>
            <th scope="col">Process</th>
            <th scope="col">Build</th>
            <th scope="col">Newest format</th>
          </tr>
        </thead>
        <tbody>
          {cluster.replicas.flatMap(({ id, name }) => {
            const own = datacenters.find((each) => each.id === id)?.own;
            const server = {
              name: own == null ? "does not respond" : "server",
              build: own?.build ?? "–",
              format: "–",
            };
            return (own?.processes.length ? own.processes : [server]).map((process) => (
              <tr key={`${id} ${process.name}`}>
                <th scope="row">{name}</th>
                <td>{process.name}</td>
                <td data-label="Build">{process.build}</td>
                <td data-label="Newest format">{process.format}</td>
              </tr>
            ));
          })}
        </tbody>
      </table>
      {isOpen && (
        <UpgradeDialog
          format={newestFormat}
          onClose={() => setOpen(false)}
          onUpgraded={setUpgradedTo}
        />
      )}
    </Card>
  );
}

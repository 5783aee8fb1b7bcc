/**
 * The members, and changes to them. The URL names the open dialog: `?action=add`, or
 * `?action=remove&id=2`.
 */
import { plural } from "../../core/format.ts";
import "./datacenters.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { hasManyLearners } from "../../../admin/health/learners.ts";
import type { ChangeResponse } from "../../../epoxy-client/src/client.ts";
import { useCluster } from "../../core/cluster.ts";
import { useHealth } from "../../core/health.ts";
import { hrefOf, navigate, type Route, textParameter } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { Empty, PageHeader } from "../../ui/layout.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { ChangeCard } from "./change-card.tsx";
import { DatacenterCard } from "./datacenter-card.tsx";
import { type Datacenter, datacentersOf } from "./datacenters.ts";
import { JoinDialog } from "./join-dialog.tsx";
import { LearnerTable } from "./learner-table.tsx";
import { RemoveDialog } from "./remove-dialog.tsx";
import { describeTolerance, toleranceOf } from "./tolerance.ts";

export function DatacentersScreen({ route }: { readonly route: Route }): JSX.Element {
  const session = useSession();
  const { data, error, reload } = useCluster();
  const [accepted, setAccepted] = useState(0);
  const health = useHealth();
  const datacenters = data === undefined || health === undefined ? [] : datacentersOf(data, health);
  if (datacenters.length === 0)
    return (
      <>
        <PageHeader title="Datacenters" />
        {data === undefined &&
          (error === null ? <Empty>Loading…</Empty> : <ErrorNotice error={error} />)}
        {data !== undefined && (
          <Empty>
            {data.cluster.replica.status === "removed"
              ? "To add this datacenter again, empty its store, and use the console of a member."
              : "This datacenter is in no cluster yet. Add it from the console of a member."}
          </Empty>
        )}
      </>
    );
  const onAccepted = ({ generation }: ChangeResponse): void => {
    setAccepted(generation);
    close();
    reload();
  };
  const tolerance = toleranceOf(datacenters);
  const inTable = hasManyLearners(datacenters) ? datacenters.filter(({ votes }) => !votes) : [];
  const add = (
    <button
      type="button"
      class="primary"
      onClick={() => navigate(hrefOf("datacenters", { action: "add" }))}
    >
      Add a datacenter
    </button>
  );
  return (
    <>
      <PageHeader title="Datacenters" actions={session.may("admin") ? add : undefined}>
        {tolerance.available} of {plural(tolerance.voters, "voter")} available.{" "}
        {describeTolerance(tolerance)}.
      </PageHeader>
      <ChangeCard datacenters={datacenters} accepted={accepted} onAccepted={onAccepted} />
      <div class="datacenter-cards">
        {datacenters
          .filter((each) => !inTable.includes(each))
          .map((datacenter) => (
            <DatacenterCard key={datacenter.id} datacenter={datacenter} />
          ))}
      </div>
      {inTable.length > 0 && <LearnerTable learners={inTable} />}
      {session.may("admin") && (
        <OpenDialog
          key={JSON.stringify(route)}
          route={route}
          datacenters={datacenters}
          onAccepted={onAccepted}
        />
      )}
    </>
  );
}

function close(): void {
  navigate(hrefOf("datacenters"), { replace: true });
}

type DialogProps = {
  readonly route: Route;
  readonly datacenters: readonly Datacenter[];
  onAccepted(response: ChangeResponse): void;
};

function OpenDialog({ route, ...given }: DialogProps): JSX.Element | null {
  const kind = textParameter(route, "action");
  const target = given.datacenters.find(({ id }) => String(id) === textParameter(route, "id"));
  const common = { ...given, onClose: close };
  if (kind === "add") return <JoinDialog join={{ kind }} {...common} />;
  if (kind !== "replace" && kind !== "rejoin" && kind !== "remove") return null;
  if (target === undefined)
    return <Notice tone="neutral">The datacenter that this URL names is not a member.</Notice>;
  return kind === "remove" ? (
    <RemoveDialog target={target} {...common} />
  ) : (
    <JoinDialog join={{ kind, target }} {...common} />
  );
}

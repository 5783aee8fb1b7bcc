/** The list of leases, one lease at `?lease=ID`, or one lock at `?lock=NAME`. */
import "./leases.css";
import type { JSX } from "preact";
import { hrefOf, type Route, textParameter } from "../../core/router.ts";
import { PageHeader } from "../../ui/layout.tsx";
import { LeaseList } from "./lease-list.tsx";
import { LeaseView } from "./lease-view.tsx";
import { LockCard } from "./lock-card.tsx";

export function LeasesScreen({ route }: { readonly route: Route }): JSX.Element {
  const id = textParameter(route, "lease");
  const { lock = "" } = route.parameters;
  if (id !== "") return <LeaseView key={id} id={id} cursor={textParameter(route, "cursor")} />;
  if (lock === "") return <LeaseList after={textParameter(route, "after")} />;
  return (
    <>
      <PageHeader title="Holders and waiters" actions={<a href={hrefOf("leases")}>All leases</a>}>
        To release a lock, open its holder's lease and revoke it.
      </PageHeader>
      <LockCard name={lock} />
    </>
  );
}

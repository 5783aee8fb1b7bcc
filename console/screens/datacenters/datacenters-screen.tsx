import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function DatacentersScreen(): JSX.Element {
  return <PageHeader title="Datacenters" />;
}

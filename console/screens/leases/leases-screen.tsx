import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function LeasesScreen(): JSX.Element {
  return <PageHeader title="Leases and locks" />;
}

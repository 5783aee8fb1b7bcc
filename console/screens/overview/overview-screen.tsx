import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function OverviewScreen(): JSX.Element {
  return <PageHeader title="Overview" />;
}

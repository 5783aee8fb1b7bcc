import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function DiagnosticsScreen(): JSX.Element {
  return <PageHeader title="Diagnostics" />;
}

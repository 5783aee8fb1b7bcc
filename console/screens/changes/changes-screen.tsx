import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function ChangesScreen(): JSX.Element {
  return <PageHeader title="Changes" />;
}

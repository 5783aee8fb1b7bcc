import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function KeyScreen(): JSX.Element {
  return <PageHeader title="Key" />;
}

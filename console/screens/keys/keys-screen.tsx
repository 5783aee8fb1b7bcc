import type { JSX } from "preact";
import { PageHeader } from "../../ui/layout.tsx";

export function KeysScreen(): JSX.Element {
  return <PageHeader title="Keys" />;
}

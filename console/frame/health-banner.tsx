import type { JSX } from "preact";
import { useCluster } from "../core/cluster.ts";
import { ErrorNotice } from "../ui/notice.tsx";

export function HealthBanner(_props: { readonly isOverview: boolean }): JSX.Element | null {
  return <ErrorNotice error={useCluster().error} />;
}

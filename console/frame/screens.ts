/** The screens, in the order of the navigation. */
import type { JSX } from "preact";
import type { Route, ScreenName } from "../core/router.ts";
import { ChangesScreen } from "../screens/changes/changes-screen.tsx";
import { DatacentersScreen } from "../screens/datacenters/datacenters-screen.tsx";
import { DiagnosticsScreen } from "../screens/diagnostics/diagnostics-screen.tsx";
import { KeyScreen } from "../screens/key/key-screen.tsx";
import { KeysScreen } from "../screens/keys/keys-screen.tsx";
import { LeasesScreen } from "../screens/leases/leases-screen.tsx";
import { OverviewScreen } from "../screens/overview/overview-screen.tsx";

export type Screen = {
  readonly name: ScreenName;
  readonly label: string;
  /** The entry of the navigation that stands for a screen without one of its own. */
  readonly parent?: ScreenName;
  /** Whether a token that is restricted to some keys cannot use it. */
  readonly needsAllKeys: boolean;
  readonly Component: (props: { readonly route: Route }) => JSX.Element;
};

export const screens: readonly Screen[] = [
  { name: "overview", label: "Overview", needsAllKeys: true, Component: OverviewScreen },
  { name: "keys", label: "Keys", needsAllKeys: false, Component: KeysScreen },
  { name: "key", label: "Key", parent: "keys", needsAllKeys: false, Component: KeyScreen },
  { name: "changes", label: "Changes", needsAllKeys: false, Component: ChangesScreen },
  { name: "leases", label: "Leases and locks", needsAllKeys: true, Component: LeasesScreen },
  { name: "datacenters", label: "Datacenters", needsAllKeys: true, Component: DatacentersScreen },
  { name: "diagnostics", label: "Diagnostics", needsAllKeys: true, Component: DiagnosticsScreen },
];

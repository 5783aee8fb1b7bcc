/** What the comparison needs of a cluster of either store. */
import type { Activity } from "./activity.ts";
import type { Load } from "./load.ts";
import type { RelayedMember } from "./relay.ts";

export type Cluster = {
  readonly store: Load["store"];
  readonly version: string;
  readonly endpoints: readonly string[];
  readonly peers: readonly RelayedMember[];
  /**
   * How long after a pause it may still begin work that the pause caused. Until then it may look
   * idle.
   */
  readonly resumeMs: number;
  /** The processes of all members, and Temporal's if the store has it. */
  pids(): { readonly store: readonly number[]; readonly temporal: readonly number[] };
  /** The processes that serve clients. */
  serverPids(): readonly number[];
  /** The process that syncs a member's data to disk. null while it is down. */
  diskPid(member: number): number | null;
  /** null for etcd, and while a server is down. */
  activity(): Promise<Activity | null>;
  signal(signal: "SIGSTOP" | "SIGCONT"): void;
  /**
   * Ends all processes of a member by SIGKILL. They stay down until `restart`, and are no incident.
   */
  kill(member: number): Promise<void>;
  restart(member: number): Promise<void>;
  /** Waits until every member serves, and makes this member the leader if the store has one. */
  untilReady(leader: number): Promise<void>;
  /** The index of the leader, or null if the store has none. */
  leader(): Promise<number | null>;
  /** Changes the URLs at which the members reach each other. */
  setPeerUrls(urls: readonly string[]): Promise<void>;
};

export type ClusterPlan = {
  readonly members: number;
  /** The first of its ports. */
  readonly port: number;
  /** Called when one of its processes dies. That process is restarted. */
  readonly onIncident: (text: string) => void;
};

/**
 * The health of one datacenter. "Here" is the machine of the command, or for the console the server
 * that it came from.
 */
import type { ClusterResponse, Member } from "../../epoxy-client/src/core/types.ts";
import type { ProblemCode } from "../../protocol/codes.ts";
import { assessLag, type Lag, type LagReport } from "./lag.ts";
import { type Space, type SpaceReport, spaceOf } from "./space.ts";
import { type Progress, type Stall, stallsOf } from "./stalls.ts";

export type Database = NonNullable<ClusterResponse["store"]>;

export const WORKER_REMEDY =
  "run `epoxy start` or `epoxy worker` there, with the store of its server. Without a worker it cannot join, leave or coordinate a membership change";

/**
 * A warning that affects neither the summary nor an exit code. `message` has the form "what:
 * remedy".
 */
export type Advisory = {
  readonly code: string;
  readonly message: string;
  /** The ids of the datacenters that the message names. */
  readonly about?: readonly number[];
};

export type Health = {
  readonly id: number;
  readonly name: string;
  /**
   * The status that the replica reports, or the one in the list of members if it cannot be reached.
   */
  readonly status: string;
  /**
   * Whether it is a voter of the newest epoch, whatever status it reports. A member that is leaving
   * may still be one.
   */
  readonly votes: boolean;
  readonly apiUrl: string;
  readonly reachable: boolean;
  /** It responds, but refuses the client or the token. */
  readonly refuses: boolean;
  /**
   * What to do about a TLS connection that failed, for example because of its certificate. null:
   * something else is wrong, or nothing.
   */
  readonly tlsHint: string | null;
  readonly ready: boolean;
  /** Why it is not ready, in words. */
  readonly problems: readonly string[];
  /**
   * The code of each problem: a `ProblemCode`, or another one from this machine or from a later
   * release.
   */
  readonly problemCodes: readonly string[];
  /** The problems that it reports through its peer port. null: it did not respond there. */
  readonly ownProblems: readonly string[] | null;
  readonly ownProblemCodes: readonly string[] | null;
  /** Another datacenter or another cluster responds at its API address. */
  readonly foreign: boolean;
  readonly epoch: number | null;
  readonly roundTripMs: number | null;
  /** How far its clock is ahead of this machine's. Exact only to a second, like the header Date. */
  readonly clockAheadMs: number | null;
  readonly build: string | null;
  /** The database of its store. null: it does not respond. */
  readonly store: Database | null;
  /** The newest cluster format that all its processes support; 1 without its report. */
  readonly knowsFormat: number;
  /** Whether a worker runs there. null: not known. */
  readonly hasWorker: boolean | null;
  /**
   * The peers that its server can and cannot reach. null: not known. `status --json` prints these
   * names.
   */
  readonly hears: { readonly heard: readonly number[]; readonly silent: readonly number[] } | null;
  /**
   * Why the queried server could not get this datacenter's own report. null: it has the report, or
   * gives no reason.
   */
  readonly untold: string | null;
  /** A refused reload, or certificates that fail the handshake test. Absent if there is none. */
  readonly settingsProblems?: readonly string[];
  readonly stalls: readonly Stall[];
  /**
   * Problems of its store that leave it ready, such as missing Redis permissions or a long-held
   * snapshot, each as "what: remedy".
   */
  readonly warnings?: readonly string[];
  readonly advisories?: readonly Advisory[];
  /** Absent unless it is known to lag. */
  readonly lag?: Lag;
  /** Absent if it does not report the size of its store. */
  readonly space?: Space;
};

/** A datacenter's own report. */
export type OwnView = Progress &
  LagReport &
  SpaceReport & {
    readonly build: string;
    readonly store: Database;
    readonly settingsProblems: readonly string[];
    readonly advisories: readonly Advisory[];
    readonly processes: readonly { readonly format: number }[];
    readonly hasWorker: boolean | null;
    readonly status: string;
    readonly problems: readonly string[];
    readonly problemCodes: readonly string[];
    readonly voters: readonly number[];
  };
export type MemberReport = {
  readonly id: number;
  readonly own: OwnView | null;
  readonly error: string | null;
};

type ReportedField =
  | "build"
  | "knowsFormat"
  | "hasWorker"
  | "hears"
  | "ownProblems"
  | "ownProblemCodes"
  | "untold"
  | "settingsProblems"
  | "advisories"
  | "stalls";

/** The fields that do not depend on whether the datacenter's API can be reached from here. */
export function reportedFields(
  member: Member,
  reported: MemberReport | undefined,
): Pick<Health, "id" | "name" | "apiUrl" | "votes" | ReportedField> {
  const { id, name, apiUrl } = member;
  const own = reported?.own ?? null;
  const ids = (reachable: boolean) =>
    own?.peers.filter((peer) => peer.reachable === reachable).map((peer) => peer.id) ?? [];
  return {
    id,
    name,
    apiUrl,
    votes: member.status === "active",
    build: own?.build ?? null,
    knowsFormat: own === null ? 1 : Math.min(...own.processes.map(({ format }) => format)),
    hasWorker: own?.hasWorker ?? null,
    hears: own && { heard: ids(true), silent: ids(false) },
    ownProblems: own?.problems ?? null,
    ownProblemCodes: own?.problemCodes ?? null,
    untold: reported?.error ?? null,
    ...(own?.settingsProblems.length ? { settingsProblems: own.settingsProblems } : {}),
    ...(own?.advisories.length ? { advisories: own.advisories } : {}),
    stalls: own === null ? [] : stallsOf(own),
  };
}

/** Adds each member's lag and the space in its store. */
export function withOutlook(
  members: readonly Health[],
  reports: readonly MemberReport[],
): Health[] {
  return members.map((member) => {
    const lag = assessLag(member.id, reports);
    const own = reports.find(({ id }) => id === member.id)?.own;
    const space = own == null ? null : spaceOf(own);
    return { ...member, ...(lag === null ? {} : { lag }), ...(space === null ? {} : { space }) };
  });
}

/** The voters of the newest epoch that the queried server knows. */
export function reportedVoters(
  cluster: ClusterResponse,
  reports: readonly MemberReport[],
): readonly number[] | undefined {
  return reports.find(({ id }) => id === cluster.replica.id)?.own?.voters;
}

/** Marks the leaving members that still vote. */
export function withLeavingVoters(
  members: readonly Health[],
  cluster: ClusterResponse,
  reports: readonly MemberReport[],
): Health[] {
  const voters = reportedVoters(cluster, reports);
  return members.map((health) => {
    if (!cluster.replicas.some(({ id, status }) => id === health.id && status === "leaving"))
      return health;
    // Without that list, a leaving member counts as a voter unless it says otherwise.
    return {
      ...health,
      votes:
        voters?.includes(health.id) ?? (health.status === "active" || health.status === "leaving"),
    };
  });
}

/**
 * The names of the datacenters that use each database. Those whose store is not known are left out.
 */
export function namesByStore(members: readonly Health[]): (readonly [Database, string[]])[] {
  const databases = new Set(members.flatMap(({ store }) => store ?? []));
  return [...databases].map((database) => [
    database,
    members.filter(({ store }) => store === database).map(({ name }) => name),
  ]);
}

/**
 * Whether the datacenter reaches a quorum: it is ready, or its only problem is a full store, which
 * still allows linearizable reads.
 */
export function reachesQuorum({ ready, problemCodes }: Health): boolean {
  return (
    ready || (problemCodes.length > 0 && problemCodes.every((code) => isOneOf(code, "storeFull")))
  );
}

/**
 * Whether its own store keeps the datacenter from serving. It may then also lose contact with its
 * peers, although the network works.
 */
export function hasStoreFault(member: Health): boolean {
  return (
    !reachesQuorum(member) &&
    member.problemCodes.some((code) =>
      isOneOf(code, "storeUnreachable", "storeUnsafe", "storeFull"),
    )
  );
}

/** Compares a code from a response with codes that the compiler checks. */
export function isOneOf(code: string, ...known: readonly ProblemCode[]): boolean {
  return known.includes(code as ProblemCode);
}

/** Such a datacenter serves no clients, but usually still votes. */
export function hasLostRecords({ problemCodes, ownProblemCodes }: Health): boolean {
  return [...problemCodes, ...(ownProblemCodes ?? [])].some((code) => isOneOf(code, "recordsLost"));
}

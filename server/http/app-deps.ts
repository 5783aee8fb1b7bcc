import type { FastifyBaseLogger } from "fastify";
import type { buildConnector } from "undici";
import type { Replica } from "../../proposals/api.ts";
import type { Advisory, Clock, Meter, Random, Store } from "../../proposals/ports.ts";
import type { Problem } from "../../protocol/codes.ts";
import type { Formats } from "../../protocol/format.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { MemberFields } from "../../protocol/parse-member.ts";
import type { ChangeStep, Generations, ReplicaProgress } from "../../workflows/messages.ts";
import type { Hosts } from "../access/hosts.ts";
import type { Live } from "../access/live.ts";
import type { Origins } from "../access/origins.ts";
import type { Secret } from "../access/secret.ts";
import type { ApiToken, JwtCheck, Scope } from "../access/tokens.ts";
import type { AuditLog } from "../telemetry/audit-log.ts";
import type { Figures } from "../telemetry/figures.ts";
import type { Outlook } from "../telemetry/outlook.ts";
import type { Cost } from "./admission.ts";

/** A change of the members, as the coordinator's workflow reports it. */
export type ReconfigurationView = {
  readonly generation: number;
  readonly phase: string;
  /** When the phase became or ceased to be "settled", in milliseconds since 1970. */
  readonly since: number;
  readonly detail: string;
  readonly workflowUrl: string | null;
  /** What each datacenter in the change does or waits for. */
  readonly replicas: readonly ReplicaProgress[];
  readonly steps: readonly ChangeStep[];
  /** Absent unless the coordinator has dropped a request. */
  readonly dropped?: readonly Generations[];
};

export type AppDeps = {
  /** The package's version. */
  readonly build: string;
  /** The same as the replica's. */
  readonly limits: Limits;
  readonly formats: Formats;
  readonly replica: Replica;
  readonly store: Pick<
    Store,
    | "database"
    | "scans"
    | "integrity"
    | "summary"
    | "changes"
    | "changesBackFrom"
    | "lastChange"
    | "session"
    | "oldestChange"
    | "recordIds"
    | "read"
    | "readShort"
    | "readCached"
    | "transact"
  >;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: FastifyBaseLogger;
  /** Absent if it is off. */
  readonly auditLog?: AuditLog | undefined;
  readonly meter: Meter;
  /** Prometheus text. */
  readonly metrics: { readonly contentType: string; metrics(): Promise<string> };
  /** Cumulative values of the same metrics, for the console. */
  readonly figures: () => Promise<Figures>;
  readonly outlook?: () => Outlook;
  /**
   * Called with the number of open watch streams whenever it changes. `byToken` has the same number
   * by `describeToken`.
   */
  readonly onWatchers?: (count: number, byToken: ReadonlyMap<string, number>) => void;
  /**
   * Without any, the API is open to every client. settings.ts allows that on the loopback, or with
   * --insecure.
   */
  readonly tokens: Live<readonly ApiToken[]>;
  /** Without it, the identities in `tokens` accept no token. */
  readonly checkJwt?: JwtCheck;
  readonly allowedOrigins: Origins;
  /**
   * Why the last reload was refused, and why the certificates in use fail the handshake test. They
   * do not affect readiness.
   */
  readonly settingsProblems?: () => Promise<readonly string[]>;
  /** Used to sign queries to other datacenters. */
  readonly peerSecrets: Live<readonly Secret[]>;
  /** Opens the connections for those queries. */
  readonly connectPeer: buildConnector.connector;
  /** Checked only where there are no tokens. */
  readonly hosts: Hosts;
  /** From the coordinator's workflow; null when this datacenter's Temporal does not have it. */
  readonly reconfiguration: () => Promise<ReconfigurationView | null>;
  /** Called after a membership change was sent to the coordinator, unless that refused it. */
  readonly onChangeSubmitted?: () => void;
  /** This datacenter according to its settings. */
  readonly datacenter: { readonly name: string; readonly cluster: string; readonly apiUrl: string };
  /**
   * Makes this datacenter replica 1 of a new cluster with these founding members. Resolves with
   * false if it is a replica already.
   */
  readonly formCluster: (
    self: MemberFields,
    others: readonly MemberFields[],
    purgeTombstones: boolean,
  ) => Promise<boolean>;
  /**
   * Moves the coordinator here after its datacenter is permanently lost. Resolves with its
   * generation, or 0 if it does not respond.
   */
  readonly takeover: (timeoutMs: number) => Promise<number>;
  /**
   * Reasons why this process cannot serve that the replica does not report itself, such as the
   * settings of its database. Empty when it can.
   */
  readonly readyProblems: () => readonly Problem[];
  readonly storeAdvisories?: () => readonly Advisory[];
  readonly workflowAdvisories?: () => readonly Advisory[];
  /** The coordinator's page in the UI of this datacenter's Temporal. */
  readonly workflowUrl?: () => string | null;
  readonly keyAdvisories?: () => readonly Advisory[];
  /**
   * Whether the server is shutting down. Responses then close their connection, so that clients
   * reconnect through their load balancer.
   */
  readonly isDraining?: () => boolean;
  /**
   * The maximum number of proposals and reads in flight in this process. Further requests get 429.
   */
  readonly inFlightMax: number;
  /** Requests that take longer are logged. */
  readonly slowRequestMs: number;
  /** The timeout for receiving a complete request. */
  readonly requestTimeoutMs: number;
};

declare module "fastify" {
  interface FastifyContextConfig {
    /** The scope of the token that the route needs. A route without one is open. */
    scope?: Scope;
    /**
     * The route checks permissions for each key that it reads, writes or returns, so tokens with a
     * prefix may use it.
     */
    checksKeys?: true;
    /** What a request to this URL costs. Routes with a cost can be refused for overload. */
    cost?: (url: string) => Cost;
    /** The content type of the body, when it is not JSON. */
    takes?: string;
  }
}

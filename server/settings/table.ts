/**
 * The settings of a server and a worker. An entry such as `apiListen` declares the flag
 * `--api-listen`, the variable `EPOXY_API_LISTEN` and the config file's field `apiListen`. Every
 * `epoxy` command loads this table for its flags, so it imports nothing.
 */

/** kinds.ts has the parser of each kind, and its type in the config file. */
export type Kind =
  | "text"
  | "boolean"
  | "milliseconds"
  | "count"
  | "size"
  | "name"
  | "listen"
  | "hosts"
  | "origins"
  | "logLevel"
  | "auditLog"
  | "peers";

export type Declaration = {
  /**
   * With a kind, the parsed value becomes a property of `Settings`. Without one, the setting is
   * text that `loadSettings` interprets.
   */
  readonly kind?: Kind;
  /** As a user would write it. Without one, a setting that is not given is null. */
  readonly default?: string;
  readonly min?: number;
  readonly max?: number;
  /** The flag's argument. A boolean has none. */
  readonly arg?: string;
  /** The flag's help, in which %s stands for the default. Without it, there is no flag. */
  readonly help?: string;
  /** Another program's variable, which applies if Epoxy's own is not set. */
  readonly foreignVariable?: string;
  readonly inFile?: false;
  /** `epoxy server` lacks the flag. */
  readonly isForWorker?: true;
};

const toggle = { kind: "boolean", default: "false" } as const;
const listen = { kind: "listen", arg: "<host:port>" } as const;

export const SETTINGS = {
  name: {
    kind: "name",
    default: "dc-1",
    arg: "<name>",
    help: "this datacenter's name (default %s)",
  },
  cluster: {
    kind: "name",
    default: "default",
    arg: "<name>",
    help: 'the cluster\'s name, for people and workflow ids (default "%s")',
  },
  bootstrap: { ...toggle, help: "start a new cluster as its replica 1, if the store is empty" },
  apiListen: { ...listen, default: "127.0.0.1:7110", help: "listen here for clients (default %s)" },
  apiUrl: { arg: "<url>", help: "the address for clients" },
  peerListen: {
    ...listen,
    default: "127.0.0.1:7111",
    help: "listen here for the other datacenters (default %s)",
  },
  peerUrl: { arg: "<url>", help: "the address for the other datacenters" },
  peerOverrides: {
    kind: "peers",
    default: "",
    arg: "<list>",
    help: "if all addresses have changed: reach the members at NAME=URL,…",
  },
  apiTlsCert: { arg: "<file>", help: "TLS for clients: the certificate (PEM)" },
  apiTlsKey: { arg: "<file>", help: "and its key" },
  apiTlsCa: { arg: "<file>", help: "require client certificates from this CA" },
  peerTlsCert: { arg: "<file>", help: "TLS between datacenters: the certificate (PEM)" },
  peerTlsKey: { arg: "<file>", help: "and its key" },
  peerTlsCa: { arg: "<file>", help: "mutual TLS: the CA of all datacenters' certificates" },
  metricsListen: {
    ...listen,
    isForWorker: true,
    help: "serve a worker's /metrics, /healthz and /readyz here (default: do not serve them)",
  },
  store: {
    arg: "<url>",
    help: "this datacenter's Redis or PostgreSQL: redis://… or postgres://… (or EPOXY_STORE)",
  },
  redis: {
    foreignVariable: "REDIS_URL",
    arg: "<url>",
    help: "like --store, for Redis only (or EPOXY_REDIS, or REDIS_URL)",
  },
  failover: {
    arg: "<mode>",
    help: "PostgreSQL: accept a promoted standby; synchronous or storage (default: refuse it)",
  },
  storeCapacity: {
    kind: "size",
    arg: "<size>",
    help: "the store's space, such as 50GiB, for alerts and the log (default: Redis's maxmemory)",
  },
  strictStorageCheck: {
    ...toggle,
    help: "after a restart, vote only once all other voters have checked the store for a rollback",
  },
  verifyIntervalMs: {
    kind: "milliseconds",
    default: "30000",
    max: 3_600_000,
    arg: "<ms>",
    help: "compare 1,024 keys with the other datacenters this often; 0: never (default %s)",
  },
  watchersMax: {
    kind: "count",
    default: "10000",
    max: 100_000,
    arg: "<n>",
    help: "serve at most this many watch streams at once (default %s)",
  },
  temporal: {
    foreignVariable: "TEMPORAL_ADDRESS",
    arg: "<host:port>",
    help: "this datacenter's Temporal (or TEMPORAL_ADDRESS)",
  },
  temporalNamespace: {
    foreignVariable: "TEMPORAL_NAMESPACE",
    arg: "<name>",
    help: "its namespace (or TEMPORAL_NAMESPACE)",
  },
  temporalUi: {},
  omitPreviousValues: {
    ...toggle,
    help: "keep overwritten values for rollback only while a watch or an import requests them",
  },
  changesAgeMaxMs: {
    kind: "milliseconds",
    min: 86_400_000,
    max: 3_650 * 86_400_000,
    arg: "<ms>",
    help: "drop deleted and overwritten values after this long, such as 30d; at least 1d",
  },
  config: { inFile: false, arg: "<file>", help: "a JSON file with the same settings" },
  logLevel: {
    kind: "logLevel",
    default: "info",
    arg: "<level>",
    help: "trace, debug, info, warn, error, fatal or silent",
  },
  auditLog: {
    kind: "auditLog",
    arg: "<where>",
    help: "log writes, admin requests and denials: stdout, an absolute path, or off",
  },
  auditAggregateDenials: {
    ...toggle,
    help: "audit only 10 requests a minute that lack a valid token, and count the others",
  },
  shutdownDelayMs: {
    kind: "milliseconds",
    default: "0",
    max: 3_600_000,
    arg: "<ms>",
    help: "after SIGTERM, fail /readyz but keep serving for this long (default %s)",
  },
  keepAliveTimeoutMs: {
    kind: "milliseconds",
    default: "72000",
    min: 1_000,
    max: 3_600_000,
    arg: "<ms>",
    help: "close idle connections after this long; it must exceed a proxy's (default %s)",
  },
  allowedHosts: {
    kind: "hosts",
    default: "",
    arg: "<names>",
    help: "without tokens: more names under which browsers may reach it",
  },
  allowedOrigins: {
    kind: "origins",
    default: "",
    arg: "<urls>",
    help: "CORS: other sites whose pages may use the API",
  },
  insecure: { ...toggle, help: "serve other machines without secrets and tokens" },
} as const satisfies Record<string, Declaration>;

export type Setting = keyof typeof SETTINGS;
/** The settings whose declaration matches `Shape`. */
export type SettingWith<Shape> = {
  [K in Setting]: (typeof SETTINGS)[K] extends Shape ? K : never;
}[Setting];

export const DECLARATIONS = Object.entries(SETTINGS) as readonly (readonly [
  Setting,
  Declaration,
])[];

/** `api-listen` for `apiListen`: the name in flags and in messages. */
export function dashed(setting: string): string {
  return setting.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function variableOf(setting: string): string {
  return `EPOXY_${dashed(setting).replaceAll("-", "_").toUpperCase()}`;
}

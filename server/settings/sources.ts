/** Finds each setting in the flags, the environment or the config file, in this order. */
import { unwrapped } from "../../input/unwrapped.ts";
import type { ConfigFile } from "./config-file.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** The variables of each setting. Some are variables of other programs, such as REDIS_URL. */
const VARIABLES = {
  name: ["EPOXY_NAME"],
  cluster: ["EPOXY_CLUSTER"],
  bootstrap: ["EPOXY_BOOTSTRAP"],
  apiListen: ["EPOXY_API_LISTEN"],
  apiUrl: ["EPOXY_API_URL"],
  peerListen: ["EPOXY_PEER_LISTEN"],
  peerUrl: ["EPOXY_PEER_URL"],
  apiTlsCert: ["EPOXY_API_TLS_CERT"],
  apiTlsKey: ["EPOXY_API_TLS_KEY"],
  apiTlsCa: ["EPOXY_API_TLS_CA"],
  peerTlsCert: ["EPOXY_PEER_TLS_CERT"],
  peerTlsKey: ["EPOXY_PEER_TLS_KEY"],
  peerTlsCa: ["EPOXY_PEER_TLS_CA"],
  metricsListen: ["EPOXY_METRICS_LISTEN"],
  store: ["EPOXY_STORE"],
  redis: ["EPOXY_REDIS", "REDIS_URL"],
  failover: ["EPOXY_FAILOVER"],
  storeCapacity: ["EPOXY_STORE_CAPACITY"],
  temporal: ["EPOXY_TEMPORAL", "TEMPORAL_ADDRESS"],
  temporalNamespace: ["EPOXY_TEMPORAL_NAMESPACE", "TEMPORAL_NAMESPACE"],
  temporalUi: ["EPOXY_TEMPORAL_UI"],
  logLevel: ["EPOXY_LOG_LEVEL"],
  auditLog: ["EPOXY_AUDIT_LOG"],
  shutdownDelayMs: ["EPOXY_SHUTDOWN_DELAY_MS"],
  allowedHosts: ["EPOXY_ALLOWED_HOSTS"],
  allowedOrigins: ["EPOXY_ALLOWED_ORIGINS"],
  insecure: ["EPOXY_INSECURE"],
} as const satisfies Partial<Record<keyof ConfigFile, readonly string[]>>;
export type Setting = keyof typeof VARIABLES;

export const FROM_FILE = "the config file";

/** The flags that the command line has; others are undefined. */
export type Flags = { readonly [K in Exclude<Setting, "temporalUi" | "bootstrap" | "insecure"> | "config"]?: string | undefined } & {
  readonly bootstrap?: boolean | undefined;
  readonly insecure?: boolean | undefined;
};

/** A variable's text without line ends and quotes around it; null when it is missing or empty. */
export function variable(environment: Environment, name: string): string | null {
  return unwrapped(environment[name] ?? "") || null;
}

export type Origins = { readonly flags: Flags; readonly environment: Environment; readonly file: ConfigFile };

/** A value that was given for a setting. */
export type Candidate = {
  readonly setting: Setting;
  readonly value: string;
  /** The flag, the variable, or `FROM_FILE`. */
  readonly source: string;
  /** 0 for a flag, 1 for a variable and 2 for the file. The lowest one takes precedence. */
  readonly level: number;
  /** Whether it comes from a variable of another program. */
  readonly isForeign: boolean;
};

/** All values that were given for a setting, in order of precedence. */
export function candidatesOf(setting: Setting, { flags, environment, file }: Origins): Candidate[] {
  const flag = `--${setting.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
  const all = [
    { source: flag, level: 0, given: (flags as Partial<Record<Setting, string | boolean>>)[setting] },
    ...VARIABLES[setting].map((name) => ({ source: name, level: 1, given: variable(environment, name) })),
    { source: FROM_FILE, level: 2, given: file[setting] },
  ];
  return all.flatMap(({ source, level, given }) =>
    given == null ? [] : [{ setting, value: String(given), source, level, isForeign: level === 1 && !source.startsWith("EPOXY_") }],
  );
}

/** @param warnings gets a sentence when a variable of another program, such as TEMPORAL_ADDRESS, overrules the config file */
export function createSources(origins: Origins, warnings: string[]) {
  const sources: Partial<Record<Setting, string>> = {};
  const settingValue = (setting: Setting): string | null => {
    const [chosen] = candidatesOf(setting, origins);
    if (chosen === undefined) return null;
    const { source, value, isForeign } = chosen;
    sources[setting] = source;
    const inFile = origins.file[setting];
    if (isForeign && inFile !== undefined && inFile !== value)
      warnings.push(`${source} overrules ${setting} of the config file; ${VARIABLES[setting][0]} would overrule both`);
    return value;
  };
  return { settingValue, sources };
}

import { nearestName } from "./nearest-name.ts";

const PREFIX = "EPOXY_";
/** Every variable that a part of Epoxy reads, or sets for a command that it runs. docs/configuration.md explains each. */
const KNOWN = [
  ...[
    "ALLOWED_HOSTS",
    "ALLOWED_ORIGINS",
    "API",
    "API_LISTEN",
    "API_URL",
    "AUDIT_LOG",
    "BOOTSTRAP",
    "CLUSTER",
    "CONFIG",
    "DEBUG",
    "INSECURE",
    "LOCK_LEASE",
    "LOCK_SLOT",
    "LOCK_TOKEN",
    "LOG_LEVEL",
    "METRICS_LISTEN",
    "NAME",
    "SHUTDOWN_DELAY_MS",
    "STORE_CAPACITY",
  ],
  ...["PEER_LISTEN", "PEER_URL", "PEER_SECRET", "PEER_SECRET_FILE", "PEER_SECRET_PREVIOUS", "ADMIN_TOKEN", "WRITE_TOKEN", "READ_TOKEN"],
  ...["ADMIN_TOKEN_FILE", "WRITE_TOKEN_FILE", "READ_TOKEN_FILE", "STORE_FILE", "REDIS_FILE", "STORE_PASSWORD", "STORE_PASSWORD_FILE"],
  ...["API_TLS_CERT", "API_TLS_KEY", "API_TLS_CA", "PEER_TLS_CERT", "PEER_TLS_KEY", "PEER_TLS_CA"],
  ...["API_TLS_KEY", "PEER_TLS_KEY", "KEY", "CA_KEY"].flatMap((key) => [`${key}_PASSPHRASE`, `${key}_PASSPHRASE_FILE`]),
  ...["EVENT", "POSITION", "KEY", "KEY_BASE64", "VALUE", "VERSION", "INITIAL"].map((name) => `WATCH_${name}`),
  ...["TOKEN_FILE", "CA_FILE", "CERT_FILE", "KEY_FILE"],
  ...["STORE", "REDIS", "FAILOVER", "POSTGRES_BIN", "TEMPORAL", "TEMPORAL_NAMESPACE", "TEMPORAL_UI", "TOKEN", "WAN"],
];
/** Kubernetes sets these variables in every container if there is a service whose name begins with `epoxy`. */
const OF_A_SERVICE = /_SERVICE_HOST$|(_SERVICE_PORT|_PORT_\d+_(TCP|UDP|SCTP))(_\w|$)/;

/** A warning for each variable that begins with EPOXY_ but is not known. */
export function unknownVariables(environment: Readonly<Record<string, string | undefined>>): string[] {
  return Object.entries(environment).flatMap(([name, value = ""]) => {
    const rest = name.slice(PREFIX.length);
    if (!name.toUpperCase().startsWith(PREFIX) || (name === PREFIX + rest && (KNOWN.includes(rest) || rest.startsWith("TEST_")))) return [];
    if (value === "" || OF_A_SERVICE.test(name) || /^(tcp|udp|sctp):/.test(value)) return [];
    const near = nearestName(rest, KNOWN);
    return [`nothing reads the variable ${name}${near === null ? "" : `; did you mean ${PREFIX}${near}?`}`];
  });
}

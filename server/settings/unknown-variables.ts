import { nearestName } from "../../lib/input/nearest-name.ts";
import { DECLARATIONS, variableOf } from "./table.ts";

const PREFIX = "EPOXY_";
const withFile = (name: string) => [name, `${name}_FILE`];
/**
 * Every variable that a part of Epoxy reads, or sets for a command that it runs. The manual
 * explains each.
 */
const KNOWN = [
  ...DECLARATIONS.map(([setting]) => variableOf(setting).slice(PREFIX.length)).sort(),
  ...["LEASE", "SLOT", "TOKEN"].map((name) => `LOCK_${name}`),
  ...[
    "PEER_SECRET",
    "ADMIN_TOKEN",
    "WRITE_TOKEN",
    "READ_TOKEN",
    "METRICS_TOKEN",
    "STORE_PASSWORD",
  ].flatMap(withFile),
  ...["API_TLS_KEY", "PEER_TLS_KEY", "KEY", "CA_KEY"].flatMap((key) =>
    withFile(`${key}_PASSPHRASE`),
  ),
  ...["PEER_SECRET_PREVIOUS", "STORE_FILE", "REDIS_FILE", "WAN", "WRITE_METHOD"],
  ...["API", "TOKEN", "TOKEN_FILE", "CA_FILE", "CERT_FILE", "KEY_FILE", "DEBUG", "POSTGRES_BIN"],
  ...["EVENT", "POSITION", "KEY", "KEY_BASE64", "VALUE", "VERSION", "INITIAL"].map(
    (name) => `WATCH_${name}`,
  ),
];
/**
 * Kubernetes sets these variables in every container if there is a service whose name begins with
 * `epoxy`.
 */
const OF_A_SERVICE = /_SERVICE_HOST$|(_SERVICE_PORT|_PORT_\d+_(TCP|UDP|SCTP))(_\w|$)/;

/** A warning for each variable that begins with EPOXY_ but is not known. */
export function unknownVariables(
  environment: Readonly<Record<string, string | undefined>>,
): string[] {
  return Object.entries(environment).flatMap(([name, value = ""]) => {
    const rest = name.slice(PREFIX.length);
    if (
      !name.toUpperCase().startsWith(PREFIX) ||
      (name === PREFIX + rest && (KNOWN.includes(rest) || rest.startsWith("TEST_")))
    )
      return [];
    if (value === "" || OF_A_SERVICE.test(name) || /^(tcp|udp|sctp):/.test(value)) return [];
    const near = nearestName(rest, KNOWN);
    return [
      `nothing reads the variable ${name}${near === null ? "" : `; did you mean ${PREFIX}${near}?`}`,
    ];
  });
}

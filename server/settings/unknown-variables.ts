import { nearestName } from "../../lib/input/nearest-name.ts";
import { DECLARATIONS, variableOf } from "./table.ts";

const PREFIX = "EPOXY_";
/** The variables that have a counterpart that ends in `_FILE`, without the prefix. */
export const SECRETS = [
  ...["PEER_SECRET", "STORE_PASSWORD", "STORE", "REDIS", "TOKEN"],
  ...["ADMIN", "WRITE", "READ", "METRICS"].map((scope) => `${scope}_TOKEN`),
  ...["API_TLS_KEY", "PEER_TLS_KEY", "KEY", "CA_KEY"].map((key) => `${key}_PASSPHRASE`),
];
/**
 * Every variable that a part of Epoxy reads, or sets for a command that it runs. The manual
 * explains each.
 */
const KNOWN = [
  ...DECLARATIONS.map(([setting]) => variableOf(setting).slice(PREFIX.length)).sort(),
  ...["LEASE", "SLOT", "TOKEN"].map((name) => `LOCK_${name}`),
  ...SECRETS.flatMap((name) => [name, `${name}_FILE`]),
  ...["PEER_SECRET_PREVIOUS", "WAN", "WRITE_METHOD"],
  ...["API", "CA_FILE", "CERT_FILE", "KEY_FILE", "DEBUG", "POSTGRES_BIN"],
  ...["EVENT", "POSITION", "KEY", "KEY_BASE64", "VALUE", "VERSION", "INITIAL"].map(
    (name) => `WATCH_${name}`,
  ),
];
/**
 * Kubernetes sets these variables in every container if there is a service whose name begins with
 * `epoxy`.
 */
const OF_A_SERVICE = /_SERVICE_HOST$|(_SERVICE_PORT|_PORT_\d+_(TCP|UDP|SCTP))(_\w|$)/;

/**
 * A misspelling of such a name turns a protection off. Other unknown names are no errors, because
 * Compose passes its whole `.env`, and a rollback leaves the variables of a newer release set.
 */
const PROTECTS = /TOKEN|SECRET|PASSWORD|TLS|AUDIT/i;

export type UnknownVariable = { readonly message: string; readonly isError: boolean };

/** The variables that begin with EPOXY_ but are not known. */
export function unknownVariables(
  environment: Readonly<Record<string, string | undefined>>,
): UnknownVariable[] {
  return Object.entries(environment).flatMap(([name, value = ""]) => {
    const rest = name.slice(PREFIX.length);
    if (
      !name.toUpperCase().startsWith(PREFIX) ||
      (name === PREFIX + rest && (KNOWN.includes(rest) || rest.startsWith("TEST_")))
    )
      return [];
    if (value === "" || OF_A_SERVICE.test(name) || /^(tcp|udp|sctp):/.test(value)) return [];
    const near = nearestName(rest, KNOWN);
    const isError = PROTECTS.test(rest);
    const guess = near === null ? "" : `; did you mean ${PREFIX}${near}?`;
    const remedy = `${near === null ? "." : ""} It looks like a security setting: correct its name, or unset it`;
    return [
      { message: `nothing reads the variable ${name}${guess}${isError ? remedy : ""}`, isError },
    ];
  });
}

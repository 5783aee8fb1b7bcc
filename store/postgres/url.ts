/**
 * Parses the URL of a PostgreSQL store. This file does not load the driver, so the settings of
 * every process can use it.
 */
import { existsSync } from "node:fs";
import { EpoxyError } from "../../protocol/errors.ts";

const FAILOVERS = ["synchronous", "storage"] as const;
/** A URL cannot have `prefer` or `allow`, because they fall back to plain text without notice. */
const SSL_MODES = ["disable", "require", "verify-ca", "verify-full"] as const;
/** PGSSLMODE can, since it is shared with other programs. */
const ENVIRONMENT_MODES = [...SSL_MODES, "allow", "prefer"] as const;
const PATHS = ["sslrootcert", "sslcert", "sslkey", "host"];
const PARAMETERS = [
  "schema",
  "failover",
  "sslmode",
  "sslrootcert",
  "sslcert",
  "sslkey",
  "host",
  "application_name",
  "options",
];

/** The default for another machine, as in libpq. */
const PREFER: PostgresTls = { mode: "prefer", caFile: null, certFile: null, keyFile: null };
export const LOOPBACK = /^(127(\.\d{1,3}){3}|::1)$/;

/** In place of a CA file: the CAs of the operating system. */
export const SYSTEM_CAS = "system";

/**
 * Why a promoted standby has every commit: it was a synchronous standby, or the storage itself is
 * replicated.
 */
export type Failover = (typeof FAILOVERS)[number];

export type PostgresTls = {
  readonly mode: (typeof ENVIRONMENT_MODES)[number];
  /** Paths of PEM files. Without `caFile`, the CAs that Node.js trusts are used. */
  readonly caFile: string | null;
  readonly certFile: string | null;
  readonly keyFile: string | null;
};

export type PostgresAddress = {
  /** The driver takes what the URL leaves out from the standard variables, such as PGPASSWORD. */
  readonly server: Partial<
    Record<"host" | "user" | "password" | "database" | "application_name" | "options", string>
  > & { port?: number };
  /** From the URL, with the PGSSL… variables as defaults. Null: no TLS. */
  readonly tls: PostgresTls | null;
  readonly schema: string;
  readonly failover: Failover | null;
};

export function isPostgresUrl(text: string): boolean {
  return /^postgres(ql)?:/i.test(text);
}

/** @throws EpoxyError badRequest saying what is wrong, without the password */
export function parsePostgresUrl(text: string): PostgresAddress {
  const [, authority, rest = ""] = /^postgres(?:ql)?:\/\/([^/?#]*)(.*)$/is.exec(text) ?? [];
  if (rest.includes("@") && (!authority?.includes("@") || !/^[^@#?]*\?[^#]*$/.test(rest)))
    throw refused('has a "/", "?" or "#" in its user or password: write them as %2F, %3F and %23');
  if (authority?.split("@").at(-1)?.includes(","))
    throw refused("names several hosts: give one address that always leads to the primary");
  // libpq allows a user without a host, for Unix sockets. The URL class does not.
  const hasHost = !authority?.endsWith("@");
  const full = hasHost ? text : `postgres://${authority}localhost${rest}`;
  if (authority === undefined || !URL.canParse(full))
    throw refused("must be a URL like postgres://epoxy:PASSWORD@127.0.0.1:5432/epoxy");
  const url = new URL(full);
  const query = parametersOf(url);
  const schema = query.get("schema") ?? "epoxy";
  if (!/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(schema))
    throw refused(
      "has a schema that is not valid: use at most 63 lower-case letters, digits and underscores, and no pg_ at the start",
    );
  const given = {
    host: query.get("host") ?? (hasHost ? decoded(url.hostname).replace(/^\[|\]$/g, "") : ""),
    user: decoded(url.username),
    password: decoded(url.password),
    database: decoded(url.pathname.slice(1)),
    application_name: query.get("application_name") ?? "epoxy",
    options: query.get("options") ?? "",
    port: Number(url.port) || "",
  };
  const server = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== ""));
  const host = given.host || process.env["PGHOST"] || "localhost";
  const isLocal = host === "localhost" || host.startsWith("/") || LOOPBACK.test(host);
  const tls = tlsOf(query) ?? (isLocal ? null : PREFER);
  return { server, tls, schema, failover: oneOf(query, "failover", FAILOVERS) };
}

/**
 * A warning if TLS is used without authenticating the server; otherwise null.
 * @throws as `parsePostgresUrl`
 */
export function tlsWarning(text: string): string | null {
  const { server, tls } = parsePostgresUrl(text);
  const isSocket = (server.host ?? process.env["PGHOST"] ?? "").startsWith("/");
  if (tls === null || tls.mode === "disable" || tls.mode === "verify-full" || isSocket) return null;
  const isInUrl = /[?&]sslmode=/.test(text);
  // A URL chooses this for a CA of its own. PGSSLMODE may be meant for other programs, and up to
  // 0.2.0 it always checked the host name.
  if (tls.mode === "verify-ca" && isInUrl) return null;
  const given = isInUrl ? `sslmode=${tls.mode}` : `PGSSLMODE=${process.env["PGSSLMODE"]}`;
  const source = tls === PREFER ? "without sslmode" : `with ${given}`;
  const unchecked =
    tls.mode === "verify-ca"
      ? "the host name in PostgreSQL's certificate"
      : "PostgreSQL's certificate";
  return `${source}, ${unchecked} is not verified, so another server can pose as the store: put sslmode=verify-full into the store's URL, with sslrootcert=FILE for a private CA`;
}

function parametersOf({ search }: URL): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  const withSpaces = new URLSearchParams(search);
  for (const [name, value] of new URLSearchParams(search.replaceAll("+", "%2B"))) {
    if (name === "password" || name === "user")
      throw refused(`has the parameter ${name}: write it as postgres://USER:PASSWORD@HOST`);
    const shown = /^\w{1,40}$/.test(name) ? ` ${name}` : "";
    if (!PARAMETERS.includes(name))
      throw refused(
        `has the unknown parameter${shown}: remove it, or use one of ${PARAMETERS.join(", ")}`,
      );
    if (found.has(name)) throw refused(`has the parameter ${name} twice: remove one`);
    // A + is itself in libpq, but URL libraries write one for a space. In a path, the file that
    // exists decides.
    const spaced = withSpaces.get(name) ?? value;
    const isSpace =
      spaced !== value && (!PATHS.includes(name) || (!existsSync(value) && existsSync(spaced)));
    found.set(name, isSpace ? spaced : value);
  }
  return found;
}

function tlsOf(query: ReadonlyMap<string, string>): PostgresTls | null {
  const [root, cert, key] = ["sslrootcert", "sslcert", "sslkey"].map((name) => query.get(name));
  const inUrl =
    oneOf(query, "sslmode", SSL_MODES) ??
    ((root ?? cert ?? key) === undefined ? null : "verify-full");
  const inEnvironment = process.env["PGSSLMODE"] ?? "";
  // `no-verify` is the driver's own mode.
  const mode =
    inUrl ??
    (inEnvironment === "no-verify"
      ? "require"
      : ENVIRONMENT_MODES.find((each) => each === inEnvironment));
  if (mode === undefined) return null;
  const client = clientCertificate(cert, key);
  const caFile =
    root ?? (process.env["PGSSLROOTCERT"] === SYSTEM_CAS ? SYSTEM_CAS : fileIn("PGSSLROOTCERT"));
  const hasOwnCa = caFile !== null && caFile !== SYSTEM_CAS;
  if (!hasOwnCa && (inUrl === "verify-ca" || (inUrl === "require" && root !== undefined)))
    throw refused(
      "would accept any certificate of a public CA: give your own CA's file in sslrootcert, or use sslmode=verify-full",
    );
  // As in libpq, `require` verifies the certificate if there is a CA file.
  const verifiesCa =
    mode === "verify-ca" || (caFile !== null && (inUrl ?? inEnvironment) === "require");
  // Anyone can get a certificate from a public CA, so only the host name makes that check
  // meaningful.
  if (mode === "verify-full" || (verifiesCa && !hasOwnCa))
    return { mode: "verify-full", caFile, ...client };
  return verifiesCa ? { mode: "verify-ca", caFile, ...client } : { mode, caFile: null, ...client };
}

function clientCertificate(
  cert: string | undefined,
  key: string | undefined,
): Pick<PostgresTls, "certFile" | "keyFile"> {
  const certFile = cert ?? fileIn("PGSSLCERT");
  const keyFile = key ?? fileIn("PGSSLKEY");
  if (certFile !== null && keyFile !== null) return { certFile, keyFile };
  if ((cert ?? key) !== undefined) throw refused("has only one of sslcert and sslkey: give both");
  return { certFile: null, keyFile: null };
}

/** As in libpq, a variable that names no existing file counts as unset. */
function fileIn(variable: string): string | null {
  const file = process.env[variable] ?? "";
  return existsSync(file) ? file : null;
}

function oneOf<T extends string>(
  query: ReadonlyMap<string, string>,
  name: string,
  values: readonly T[],
): T | null {
  const value = query.get(name);
  if (value === undefined) return null;
  if (!values.includes(value as T))
    throw refused(`has an unsupported value of ${name}: use one of ${values.join(", ")}`);
  return value as T;
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw refused("has a % in its user, password or database: write it as %25");
  }
}

function refused(why: string): EpoxyError {
  return new EpoxyError("badRequest", `store ${why}`);
}

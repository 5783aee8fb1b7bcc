/** Explains why a PostgreSQL cannot be used: what is wrong, and what to do. */

/** `what` follows "PostgreSQL" or "PostgreSQL at URL". */
export type Explanation = { readonly what: string; readonly fix: string };

/** The database responds, and Epoxy refuses to use it. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly explanation: Explanation;
  constructor(explanation: Explanation) {
    super(`${explanation.what}: ${explanation.fix}`);
    this.explanation = explanation;
  }
}

const REJOIN =
  'this datacenter must join again with an empty schema; see docs/operating/recovery.md, "Lost disk"';

export const REFUSALS = {
  standby: { what: "is a standby", fix: "give the address of the primary" },
  rolledBack: {
    what: "holds less than it has acknowledged, because it was restored to an older state or a standby that lacked commits was promoted",
    fix: REJOIN,
  },
  replaced: {
    what: "no longer has this replica's schema, because it was dropped or the address leads to another database",
    fix: REJOIN,
  },
  promoted: {
    what: "is a promoted standby or has a new timeline for another reason, so it may lack acknowledged commits (the setting failover permits this only if it was set before)",
    fix: `if no commit was lost, as after a restart under Patroni or pg_upgrade, run epoxy accept-timeline; otherwise ${REJOIN}`,
  },
  nodeOutOfStep: {
    what: "has a Citus data node that is out of step with the coordinator, because one of them was restored to an older state or a standby that lacked commits was promoted",
    fix: REJOIN,
  },
  processRolledBack: {
    what: "has later writes of this process than the process itself knows, because the process was restored from a snapshot",
    fix: "restart this process",
  },
  settingsChanged: { what: "has changed its settings", fix: "wait while this process reconnects" },
  severalServers: {
    what: "leads to several servers",
    fix: "give an address that always leads to the primary",
  },
} as const satisfies Record<string, Explanation>;

/** The text in the error of a Citus data node whose gate has another count than the coordinator. */
export const NODE_OUT_OF_STEP = "node_out_of_step";

/** A connection has timed out. */
export class NoResponse extends Error {
  override readonly name = "NoResponse";
  override readonly message = "no response within the timeout";
}

/**
 * The URL of a managed service often names the database `postgres`, which an ordinary role does not
 * own.
 */
export const NOT_OWNER_FIX =
  "check the database's name in the URL, and make the user the owner of that database or of the schema";

/** PostgreSQL reports the same error whichever column of pg_hba.conf does not match. */
const HBA_ALSO = "A wrong user or database in the URL causes this too";
const WAITING =
  "check its load, and that its synchronous standby and Citus data nodes are running if it has any";
/** Each pattern is matched against the SQLSTATE or error code, a space, and the message. */
const KNOWN: readonly (readonly [RegExp, what: string, fix: string])[] = [
  [/^57P03/, "is starting or shutting down", "wait"],
  [
    /^28000 .*no encryption/,
    "refuses a connection without TLS",
    `add sslmode=verify-full to its URL, or allow this host in pg_hba.conf. ${HBA_ALSO}`,
  ],
  [/^28000 .*pg_hba/, "refuses connections from this host", `allow it in pg_hba.conf. ${HBA_ALSO}`],
  [
    /client password must be/,
    "requires a password",
    "add it to its URL, as postgres://USER:PASSWORD@HOST",
  ],
  [
    /^28|SASL|authentication failed|no PostgreSQL user/,
    "refuses the user or password",
    "correct them in its URL, or in EPOXY_STORE_PASSWORD or its file",
  ],
  [/^3D000|no such database/, "has no database of that name", "create it, or correct the URL"],
  [
    /^42501 .*function/,
    "does not let its user execute a function that a replica needs",
    "run GRANT EXECUTE on that function",
  ],
  [/^42501/, "does not grant its user what a replica needs", NOT_OWNER_FIX],
  [
    /^53300|no more connections/,
    "has no free connection",
    "raise max_connections, the CONNECTION LIMIT of the role or database, or the pooler's limit; each process of Epoxy uses up to three",
  ],
  [
    /unsupported startup parameter/,
    "is behind a pooler that does not pass on options",
    "remove options from its URL and unset PGOPTIONS, and make those settings with ALTER ROLE … SET",
  ],
  [/^53100/, "has no disk space left", "enlarge its disk"],
  [
    /^25006/,
    "is read-only",
    "give the address of the primary, and turn default_transaction_read_only off",
  ],
  [/^55P03/, "holds a lock for too long", WAITING],
  [
    /^57014 .*statement timeout/,
    "cancels statements that take long",
    "set statement_timeout = 0 for Epoxy's user",
  ],
  [
    /^ENOENT .*open|^(EACCES|EISDIR) .*(open|read)|^ERR_OSSL/,
    "has a TLS file in its URL or in a PGSSL… variable that cannot be read",
    "correct the path or the file",
  ],
  [
    /does not support SSL/,
    "does not offer TLS",
    "set 'ssl = on' in its configuration, or remove sslmode from its URL and unset PGSSLMODE",
  ],
  [
    /altnames/i,
    "has a certificate for another host name",
    "use a name from the certificate in its URL, or issue one for this name",
  ],
  [
    /certificate has expired/i,
    "has an expired certificate",
    "renew it, or correct this machine's clock",
  ],
  [
    /certificate/i,
    "has a certificate that is not trusted here",
    "add sslrootcert=FILE to its URL, with the certificate of its CA",
  ],
  [/^08006 .*(remote|worker) node/, "cannot reach a Citus data node", "start that node"],
];
const REFUSED = [null, "refuses this process", "check its settings and its log"] as const;
const UNREACHABLE = [null, "cannot be reached", "start it, or give another --store"] as const;
const CAUSE_CHARACTERS_MAX = 200;

/** @param error null: the connection ended without an error */
export function explain(error: unknown): Explanation {
  if (error instanceof Refusal) return error.explanation;
  if (error instanceof NoResponse) return { what: "does not respond", fix: WAITING };
  // If a host name has several addresses, there is one error for each.
  const [first = error] = error instanceof AggregateError ? error.errors : [];
  const message = first instanceof Error ? first.message : "";
  if (message.includes(NODE_OUT_OF_STEP)) return REFUSALS.nodeOutOfStep;
  const code = sqlStateOrCode(first);
  // Classes 08 and 57 report a lost connection, for example from a connection pooler or a server
  // that shuts down.
  const isRefusal = /^(?!08|57)\d[\dA-Z]{4}$/.test(code);
  const [, what, fix] =
    KNOWN.find(([pattern]) => pattern.test(`${code} ${message}`)) ??
    (isRefusal ? REFUSED : UNREACHABLE);
  return {
    what: message === "" ? what : `${what} (${message.slice(0, CAUSE_CHARACTERS_MAX)})`,
    fix,
  };
}

export function describeError(error: unknown): string {
  const { what, fix } = explain(error);
  return `${what}: ${fix}`;
}

/** The SQLSTATE of a server's error, or the code of a system error. Otherwise "". */
export function sqlStateOrCode(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string"
    ? error.code
    : "";
}

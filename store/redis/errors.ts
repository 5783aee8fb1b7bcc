/**
 * Explains why a Redis cannot be used, from the error of Redis or of the connection: what is wrong,
 * and what to do.
 */
const KNOWN: readonly (readonly [RegExp, what: string, fix: string])[] = [
  [/^LOADING/, "is still reading its data from disk", "wait"],
  [
    /^BUSY /,
    "is blocked by a long script",
    "wait for it to end, or run 'SCRIPT KILL' as a Redis administrator",
  ],
  [
    /^\w+_mode:sentinel/,
    "is a Sentinel, which is unsupported because a failover can lose acknowledged writes",
    "give the URL of a Redis that no Sentinel manages, or use PostgreSQL for failover",
  ],
  [
    /^(WRONGPASS|NOAUTH)/,
    "refuses the user or password",
    "correct them in its URL, or in EPOXY_STORE_PASSWORD or its file",
  ],
  [
    /^NOPERM/,
    "does not allow its user what a replica needs",
    "compare that user with deploy/redis/users.acl of this release; `epoxy doctor` names the missing permissions",
  ],
  [
    /^(MOVED|CLUSTERDOWN)|cluster mode/,
    "is a cluster, and transactions need all records in one Redis",
    "start it with 'cluster-enabled no'",
  ],
  [
    /DB index/,
    "has no database of that number",
    "give another number in its URL, or raise 'databases' in its configuration",
  ],
  [
    /^DENIED/,
    "takes connections from its own machine only (protected-mode)",
    "set up its users and 'bind' as in deploy/redis",
  ],
  [
    // TLS 1.3 has an alert for this. With TLS 1.2, Redis sends a general handshake failure.
    /alert certificate required/i,
    "requires a client certificate, which Epoxy does not send",
    "set 'tls-auth-clients no' in its configuration; Epoxy authenticates with the password in its URL",
  ],
  [
    /alert handshake failure/i,
    "refuses the TLS handshake",
    "set 'tls-auth-clients no' in its configuration, and check 'tls-protocols' and 'tls-ciphers'",
  ],
  [
    /altnames/i,
    "has a certificate for another host name",
    "use a name from the certificate in its URL, or issue a certificate for this name",
  ],
  [
    /certificate has expired/i,
    "has an expired certificate",
    "renew it, or correct this machine's clock",
  ],
  [
    /certificate/i,
    "has a certificate that is not trusted here",
    "set NODE_EXTRA_CA_CERTS to the file of its certificate authority",
  ],
];
const REFUSED = [null, "refuses this process", "check its settings"] as const;
const UNREACHABLE = [null, "cannot be reached", "start it, or give another --redis"] as const;
const CAUSE_CHARACTERS_MAX = 200;

/**
 * `what` follows "Redis" or "Redis at URL".
 * @param error null: the connection ended without an error
 */
export function explain(error: unknown): { readonly what: string; readonly fix: string } {
  // If a host name has several addresses, there is one error for each.
  const [first = error] = error instanceof AggregateError ? error.errors : [];
  const message = first instanceof Error ? first.message.slice(0, CAUSE_CHARACTERS_MAX) : "";
  const cause = message === "" ? "" : ` (${message})`;
  const [, what, fix] =
    KNOWN.find(([pattern]) => pattern.test(message)) ??
    (first instanceof Error && first.name === "ReplyError" ? REFUSED : UNREACHABLE);
  return { what: `${what}${cause}`, fix };
}

export function describeError(error: unknown): string {
  const { what, fix } = explain(error);
  return `${what}: ${fix}`;
}

/**
 * A Sentinel only replies that it does not know a command.
 * @returns an error with its mode, for `explain`, or else `error` itself
 */
export async function detectSentinel(
  error: unknown,
  readInfo: () => Promise<unknown>,
): Promise<unknown> {
  if (!(error instanceof Error && error.message.startsWith("ERR unknown command"))) return error;
  // Valkey names the field server_mode.
  const [mode] = /^(redis|server)_mode:sentinel/m.exec(`${await readInfo().catch(() => "")}`) ?? [];
  return mode === undefined ? error : new Error(mode, { cause: error });
}

/** The BUSY reply that is this error or its cause, or null. */
export function busyReplyOf(error: unknown): Error | null {
  if (!(error instanceof Error)) return null;
  return error.message.startsWith("BUSY ") ? error : busyReplyOf(error.cause);
}

export function isLoading(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith("LOADING");
}

/**
 * Whether the ACL refused the command or one of its keys. The sender wraps Redis's error as a
 * cause.
 */
export function isNoPermission(error: unknown): boolean {
  return (
    error instanceof Error && (error.message.startsWith("NOPERM") || isNoPermission(error.cause))
  );
}

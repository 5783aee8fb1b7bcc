/** The messages on the IPC channel between the supervisor of `epoxy start` and its children. */

export const ROLES = ["server", "worker"] as const;
export type Role = (typeof ROLES)[number];

/**
 * Signals are not forwarded as signals: SIGHUP would kill a child that is still loading, and a
 * service manager that signals every process would make the forwarded SIGTERM a second one.
 *
 * - `reload` stands for SIGHUP.
 * - `drain` starts the server's shutdown delay.
 * - `stop` starts the graceful shutdown without a delay, or ends the delay.
 */
export type ToChild = "reload" | "drain" | "stop";

/**
 * The first message to a child with `--awaits-files`: the content, in base64 and by path, of the
 * files that only the supervisor can read, such as pipes. It is optional, because after an upgrade
 * or rollback in place a supervisor restarts children of another release.
 */
export type PassedFiles = { readonly files: Readonly<Record<string, string>> };

export type FromChild =
  | { readonly kind: "started" }
  /** `isPermanent`: a restart would fail in the same way until an operator intervenes. */
  | { readonly kind: "failed"; readonly cause: string; readonly isPermanent: boolean };

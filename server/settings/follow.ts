/**
 * Reloads the settings on SIGHUP and when one of their files changes. A reload is validated first,
 * and applied whole or not at all.
 */
import type { Logger } from "../../proposals/ports.ts";
import type { TemporalTls } from "../access/certificates.ts";
import { live } from "../access/live.ts";
import {
  awaitingRestart,
  type Followed,
  isSame,
  RELOADABLE,
  type Reloadable,
  refuseBrokenTemporal,
  refuseBrokenTls,
  refuseJoinedSecrets,
  refuseOpening,
  reloaded,
} from "./changes.ts";
import { pollFiles } from "./poll-files.ts";
import { isKept } from "./read-file.ts";
import type { Settings } from "./settings.ts";
import { tlsFaults } from "./tls.ts";
import { changesNamespace } from "./token-attributes.ts";

const POLL_MS = 2_000;
/**
 * Certificates expire while they are in use, but an open console must not cost a handshake per
 * second.
 */
const RECHECK_MS = 60_000;
const LOGGED_AS = {
  tokens: "tokens",
  jwksFiles: "the keys in a jwksFile",
  allowedOrigins: "allowedOrigins",
  apiTls: "the API's certificate",
  peerTls: "the certificate for peers",
  peerSecrets: "peerSecrets",
  storeUrl: "the credentials of the store",
  temporalApiKey: "Temporal's API key",
  temporalTls: "the certificate for Temporal",
};

type Input = {
  readonly settings: Settings;
  /** Loads them from the same flags, variables and files. @throws ConfigError */
  readonly again: () => Settings;
  /** Reads the TLS files of the connection to Temporal. */
  readonly temporalTls?: () => TemporalTls | null;
  readonly log: Logger;
  readonly pollMs?: number;
  /** Stops the reloads. */
  readonly signal?: AbortSignal;
};

export function followSettings(input: Input) {
  const { again, log, pollMs = POLL_MS, signal } = input;
  const settings = withTemporalTls(input.settings, input);
  const values = {
    tokens: live(settings.tokens),
    jwksFiles: live(settings.jwksFiles),
    allowedOrigins: live(settings.allowedOrigins),
    apiTls: live(settings.apiTls),
    peerTls: live(settings.peerTls),
    peerSecrets: live(settings.peerSecrets),
    storeUrl: live(settings.storeUrl),
    temporalApiKey: live(settings.temporalApiKey),
    temporalTls: live(settings.temporalTls),
  };
  let running: Reloadable = settings;
  let accepted = settings;
  let refusal: string | null = null;
  let warned = input.settings.warnings;
  const warn = (warnings: readonly string[]) => {
    for (const warning of new Set(warnings)) if (!warned.includes(warning)) log.warn({}, warning);
    warned = warnings;
  };

  const apply = (next: Followed, after: Reloadable, isSignal: boolean) => {
    const changed = RELOADABLE.filter((name) => !isSame(running[name], after[name]));
    warnOfTokenChanges(log, running, after);
    for (const name of changed) values[name].set(after[name] as never);
    if (changed.length > 0)
      log.info(
        { settings: changed.map((name) => LOGGED_AS[name]) },
        "these settings have changed, and count from now on",
      );
    const waiting = awaitingRestart(settings, next);
    if (waiting.length > 0 && (isSignal || !isSame(waiting, awaitingRestart(settings, accepted))))
      log.warn(
        { settings: waiting },
        "these settings have changed, but take effect only after a restart",
      );
    if (!isSignal && !isSame(accepted.replicas, next.replicas))
      log.warn(
        { settings: ["replicas"] },
        "the list of replicas has changed, but takes effect only when a server gets SIGHUP or restarts",
      );
    running = after;
    accepted = next;
    refusal = null;
  };

  const reload = async (cause: "signal" | "change" | "retry") => {
    try {
      const next = withTemporalTls(again(), input);
      const after = reloaded(running, next);
      refuseOpening(settings, running, next);
      refuseJoinedSecrets(running, after);
      refuseBrokenTemporal(running, after);
      await refuseBrokenTls(running.apiTls, after.apiTls);
      await refuseBrokenTls(running.peerTls, after.peerTls);
      const faults = await tlsFaults(next);
      apply(next, after, cause === "signal");
      warn([...next.warnings, ...faults]);
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      if (cause !== "retry" || message !== refusal)
        log.error({ error: message }, "the changed settings are wrong: the earlier ones stay");
      refusal = message;
    }
  };
  // Reloads run one at a time, after the startup check, so that a slow one cannot overwrite a later
  // one.
  let queue = tlsFaults(settings).then((faults) => warn([...settings.warnings, ...faults]));
  const enqueue = (cause: Parameters<typeof reload>[0]) => {
    queue = queue.then(() => reload(cause));
    return queue;
  };

  // SIGHUP must not end a server that still waits for its store, nor a worker. So this is called
  // before they wait for anything.
  const onHangup = () => void enqueue("signal");
  process.on("SIGHUP", onHangup);
  signal?.addEventListener("abort", () => process.off("SIGHUP", onHangup));
  if (settings.files.length > 0) {
    pollFiles({
      files: () => accepted.files.filter((file) => !isKept(file)),
      hasFailed: () => refusal !== null,
      reload: enqueue,
      pollMs,
      signal,
    });
  }
  const currentTlsFaults = cacheTlsFaults();
  /**
   * Why the files on disk were refused, and why the certificates in use fail the handshake test
   * now.
   */
  const settingsProblems = async (): Promise<string[]> => {
    await queue;
    return [
      ...(refusal === null ? [] : [`the last reload was refused: ${refusal}`]),
      ...(await currentTlsFaults(running)),
    ];
  };
  return { ...values, settingsProblems, isReloadRefused: () => refusal !== null };
}

function withTemporalTls(settings: Settings, input: Input): Followed {
  const temporalTls = input.temporalTls?.() ?? null;
  return {
    ...settings,
    temporalTls,
    files: [...settings.files, ...(temporalTls?.files ?? [])],
    warnings: [...settings.warnings, ...(temporalTls?.fault == null ? [] : [temporalTls.fault])],
  };
}

function warnOfTokenChanges(log: Logger, running: Reloadable, after: Reloadable): void {
  if (running.tokens.length > 0 && after.tokens.length === 0)
    log.warn({}, "no token is left: the API is now open to every client");
  if (changesNamespace(running.tokens, after.tokens))
    log.warn(
      {},
      "the idempotencyNamespace of a token has changed: a retry of one of its earlier requests would execute again",
    );
}

/** Repeats the handshake test only after a reload, or after `RECHECK_MS`. */
function cacheTlsFaults(): (running: Reloadable) => Promise<string[]> {
  let checked:
    | { readonly of: Reloadable; readonly atMs: number; readonly faults: Promise<string[]> }
    | undefined;
  return (running) => {
    const nowMs = performance.now();
    if (checked?.of !== running || nowMs - checked.atMs > RECHECK_MS)
      checked = { of: running, atMs: nowMs, faults: tlsFaults(running) };
    return checked.faults;
  };
}

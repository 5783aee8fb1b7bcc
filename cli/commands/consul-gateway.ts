/** `epoxy consul-gateway`: checks the flags, and runs the gateway. */
import { hostname } from "node:os";
import type { Command } from "commander";
import { runGateway } from "../../consul/run-gateway.ts";
import type { Logger } from "../../proposals/ports.ts";
import type { LoadedTls, Tls } from "../../server/access/certificates.ts";
import { type Live, live } from "../../server/access/live.ts";
import { certificatesIn, keyFor } from "../../server/access/pem.ts";
import { loadFault } from "../../server/access/tls-faults.ts";
import { systemClock } from "../../server/clock.ts";
import { parseSetting } from "../../server/settings/kinds.ts";
import { parseListen } from "../../server/settings/listen.ts";
import { pollFiles } from "../../server/settings/poll-files.ts";
import { isLoopback } from "../../server/settings/settings.ts";
import { variable } from "../../server/settings/sources.ts";
import { openAuditLog, parseAuditLog } from "../../server/telemetry/audit-log.ts";
import { createLogger } from "../../server/telemetry/log.ts";
import { followCredentials, readPem, secretOf } from "../client-credentials.ts";
import { endpointOptions, globalOptions, integer } from "../context.ts";
import { UsageError } from "../exit.ts";
import { io } from "../io.ts";
import { endOnFailure } from "./end-on-failure.ts";

const POLL_MS = 1_000;
const PASSPHRASE_VARIABLE = "EPOXY_API_TLS_KEY_PASSPHRASE";

type TlsFlags = { readonly tlsCert?: string; readonly tlsKey?: string; readonly tlsCa?: string };
type Flags = TlsFlags &
  Readonly<Record<"listen" | "datacenter" | "maxBlockedQueries" | "maxSessions", string>> & {
    readonly insecure?: true;
    readonly followRestores?: true;
    readonly auditLog?: string;
    readonly auditAggregateDenials?: true;
  };

export async function consulGateway(flags: Flags, command: Command): Promise<void> {
  const shared = globalOptions(command);
  if (shared.timeout !== undefined)
    throw new UsageError(
      "the gateway's timeouts are fixed, because locks rely on them: leave --timeout out",
    );
  // A gateway that reads from a learner sends only its writes to a voter, which is far away.
  const keepAlive = shared.readFromLearners;
  const client = { ...endpointOptions(shared), ...followCredentials(shared), keepAlive };
  const problems: string[] = [];
  const at = parseListen("--listen", flags.listen, problems);
  if (problems.length > 0)
    throw new UsageError("--listen must be HOST:PORT, like 127.0.0.1:8500 or [::1]:8500");
  const auditTo = parseAuditLog(flags.auditLog ?? variable(io().env, "EPOXY_AUDIT_LOG"), problems);
  const aggregates =
    flags.auditAggregateDenials ??
    parseSetting("auditAggregateDenials", variable(io().env, "EPOXY_AUDIT_AGGREGATE_DENIALS"), {
      problems,
      warnings: [],
    });
  if (problems.length > 0) throw new UsageError(problems.join("; "));
  const capacity = {
    blockedQueries: integer("--max-blocked-queries", flags.maxBlockedQueries, {
      min: 1,
      max: 1_000_000,
    }),
    sessions: integer("--max-sessions", flags.maxSessions, { min: 1, max: 100_000 }),
  };
  const first = readTls(flags);
  const anonymous = flags.insecure ? "anyone" : isLoopback(at.host) ? "local" : "nobody";
  if (anonymous === "nobody" && (client.token === null || first === null))
    throw new UsageError(
      `other machines can reach ${flags.listen}: give --token-file, --tls-cert and --tls-key, or listen on 127.0.0.1, or accept the risk with --insecure`,
    );
  const log = createLogger({ level: "info", fields: { role: "consul-gateway" } });
  const tls = followTls(flags, first, log);
  const options = {
    client,
    log,
    tls,
    anonymous,
    capacity,
    datacenter: flags.datacenter,
    node: hostname(),
  } as const;
  await endOnFailure(() => {
    const auditLog = openAuditLog(auditTo, log, systemClock, aggregates);
    return runGateway({ ...options, auditLog }, at, flags.followRestores === true);
  });
}

/** @throws UsageError */
function readTls({ tlsCert, tlsKey, tlsCa }: TlsFlags): Tls | null {
  if ((tlsCert ?? tlsKey ?? tlsCa) === undefined) return null;
  if (tlsCert === undefined || tlsKey === undefined)
    throw new UsageError("TLS needs both --tls-cert and --tls-key");
  const names = { cert: `--tls-cert ${tlsCert}`, ca: `--tls-ca ${tlsCa}` };
  const chain = readPem({ name: names.cert, path: tlsCert }, "certificates", certificatesIn);
  const passphrase = { variable: PASSPHRASE_VARIABLE, value: secretOf(PASSPHRASE_VARIABLE) };
  const key = readPem({ name: `--tls-key ${tlsKey}`, path: tlsKey }, "key", (text) =>
    keyFor(chain.parsed, text, names.cert, passphrase),
  );
  const ca =
    tlsCa === undefined
      ? null
      : readPem({ name: names.ca, path: tlsCa }, "certificates", certificatesIn).text;
  const tls: LoadedTls = { cert: chain.text, key: key.parsed, ca, names, isClientCa: true };
  const fault = loadFault(tls);
  if (fault !== null) throw new UsageError(fault);
  return tls;
}

/** Reloads the certificates when their files change, and on SIGHUP. */
function followTls(flags: TlsFlags, first: Tls | null, log: Logger): Live<Tls | null> {
  const tls = live(first);
  const reload = async () => {
    try {
      tls.set(readTls(flags));
    } catch (error) {
      log.warn(
        { error: (error as Error).message },
        "the certificates cannot be reloaded, so the previous ones stay in use",
      );
    }
  };
  const files = [flags.tlsCert, flags.tlsKey, flags.tlsCa].filter((file) => file !== undefined);
  if (first !== null)
    pollFiles({
      files: () => files,
      hasFailed: () => false,
      reload,
      pollMs: POLL_MS,
      signal: undefined,
    });
  process.on("SIGHUP", reload);
  return tls;
}

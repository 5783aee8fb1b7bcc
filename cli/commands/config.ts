import { withoutUser } from "../../lib/input/without-user.ts";
import { describeCertificate } from "../../server/access/certificates.ts";
import { withoutCopiedSecrets } from "../../server/settings/secret-variables.ts";
import { ConfigError, loadSettings, type Settings } from "../../server/settings/settings.ts";
import type { Environment, Flags } from "../../server/settings/sources.ts";
import { databaseOf, printableStoreUrl } from "../../server/settings/store.ts";
import { tlsFaults } from "../../server/settings/tls.ts";
import { auditLogFaults } from "../../server/telemetry/audit-log.ts";
import { connectionSettings } from "../../server/temporal/connection.ts";
import { exit, UsageError } from "../exit.ts";
import { io } from "../io.ts";
import { json, line, note, table } from "../output.ts";

type Role = "server" | "worker";

/** @throws UsageError with every wrong setting */
export function settingsOf(flags: Flags, role: Role = "server"): Settings {
  return load(flags, role, io().env);
}

/** Reads the settings again once `settingsOf` has accepted them. @throws as `settingsOf` */
export function reloadSettings(flags: Flags, role: Role = "server"): Settings {
  return load(flags, role, withoutCopiedSecrets(io().env));
}

function load(flags: Flags, role: Role, environment: Environment): Settings {
  try {
    return loadSettings({ flags, environment, role });
  } catch (error) {
    if (error instanceof ConfigError) throw new UsageError(error.message);
    throw error;
  }
}

export async function checkConfig(options: Flags & { readonly json?: boolean }): Promise<void> {
  const { json: asJson, ...flags } = options;
  const {
    storeUrl,
    wanOneWayMs,
    peerSecrets,
    tokens,
    jwksFiles,
    warnings,
    files: _,
    ...plain
  } = settingsOf(flags);
  const [auditFault] = auditLogFaults(plain.auditLog);
  if (auditFault !== undefined) throw new UsageError(auditFault);
  const { connection, namespace } = connectionSettings(plain.temporal);
  const keySets = new Map(jwksFiles);
  const identities = tokens
    .filter(({ token }) => token === undefined)
    .map(({ scope, prefix, name, issuer, audience, subject, subjectPrefix, jwksFile, jwksUrl }) => {
      const keys = keySets.get(jwksFile ?? "")?.length;
      const text = prefix && Buffer.from(prefix, "latin1").toString();
      const claims = { issuer, audience, subject, subjectPrefix };
      return { scope, prefix: text, name, ...claims, jwksFile, jwksUrl, keys };
    });
  const shown = {
    ...plain,
    temporal: {
      ...plain.temporal,
      address: connection.address,
      namespace,
      uiUrl: plain.temporal.uiUrl && withoutUser(plain.temporal.uiUrl),
    },
    apiTls: plain.apiTls && describeCertificate(plain.apiTls),
    peerTls: plain.peerTls && describeCertificate(plain.peerTls),
    store: databaseOf(storeUrl),
    storeUrl: printableStoreUrl(storeUrl),
    redisUrl: databaseOf(storeUrl) === "Redis" ? printableStoreUrl(storeUrl) : null,
    replicas:
      plain.replicas?.map((each) => ({
        ...each,
        peerUrl: withoutUser(each.peerUrl),
        apiUrl: withoutUser(each.apiUrl),
      })) ?? null,
    peerSecrets: peerSecrets.length,
    tokens: tokens.length,
    ...(identities.length === 0 ? {} : { identities }),
    wanOneWayMs: Object.fromEntries(wanOneWayMs),
  };
  // A process starts despite these, so the exit code stays 0.
  for (const warning of new Set([...warnings, ...(await tlsFaults(plain))]))
    note(`epoxy: ${warning}`);
  if (asJson === true) json(shown);
  else
    line(
      table(
        ["setting", "value"],
        Object.entries(shown).map(([name, value]) => [
          name,
          typeof value === "string" ? value : JSON.stringify(value),
        ]),
      ),
    );
  io().exitCode = exit.done;
}

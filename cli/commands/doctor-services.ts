import type { Connection } from "@temporalio/client";
import { type Finding, failure, finding, warning } from "../../admin/health/finding.ts";
import { temporalMinorMin } from "../../scripts/tools.mjs";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { databaseOf, type StoreSettings } from "../../server/settings/store.ts";
import { inspectStore } from "../../server/store/open.ts";
import { secretOf } from "../client-credentials.ts";

/** @param settingsProblems what is wrong with the settings that name the store */
export async function checkStore(
  { storeUrl }: StoreSettings,
  settingsProblems: readonly string[],
): Promise<Finding[]> {
  const database = databaseOf(storeUrl);
  if (settingsProblems.length > 0)
    return settingsProblems.map((problem) =>
      finding(database, false, problem, "correct the flag or variable, and run this again"),
    );
  const diagnosis = await (await inspectStore(storeUrl)).diagnose();
  if (!diagnosis.isUsable) return [finding(database, false, diagnosis.what, diagnosis.fix)];
  const { problems, advisories = [] } = diagnosis;
  const findings = [
    ...problems.map((problem) => failure(database, problem)),
    ...advisories.map(({ message }) => warning(database, message)),
  ];
  return findings.length === 0
    ? [finding(database, true, "keeps what it acknowledges", "")]
    : findings;
}

const temporalTimeoutMs = 5_000;

export async function checkTemporal(
  address: string,
  givenNamespace: string | null,
): Promise<Finding[]> {
  const { Connection } = await import("@temporalio/client");
  // The same connection as in the server, with TLS or a key if Temporal's own settings have them.
  const { connectionSettings, describeTemporalError } = await import(
    "../../server/temporal/connection.ts"
  );
  const apiKey = secretOf("TEMPORAL_API_KEY");
  let namespace = givenNamespace ?? "default";
  try {
    const settings = connectionSettings({
      address,
      namespace: givenNamespace,
      apiKey: live(apiKey === null ? null : new Secret(apiKey.trim())),
    });
    namespace = settings.namespace;
    // Without the client's own retries, which would hide the error behind a deadline.
    const connection = Connection.lazy({ ...settings.connection, interceptors: [] });
    try {
      const { serverVersion } = await connection.withDeadline(Date.now() + temporalTimeoutMs, () =>
        connection.workflowService.getSystemInfo({}),
      );
      return [
        checkVersion(serverVersion),
        ...(await checkAccess(connection, namespace)),
        await checkSearchAttributes(connection, namespace),
      ];
    } finally {
      await connection.close();
    }
  } catch (error) {
    return [
      finding(
        "Temporal",
        false,
        describeTemporalError(error, address),
        `start Temporal at ${address}, or correct the address or the namespace ${namespace}. Reads and writes work without it, changes of the members do not`,
      ),
    ];
  }
}

/** A managed service may report no version, or one of its own. */
function checkVersion(version: string): Finding {
  const [, major, minor] = /^v?(\d+)\.(\d+)\./.exec(version) ?? [];
  const isTooOld = major === "1" && Number(minor) < temporalMinorMin;
  const remedy = `upgrade it to 1.${temporalMinorMin} or newer: adding a datacenter needs workflow updates, which older servers may have turned off`;
  return finding("Temporal", !isTooOld, `server ${version}`, remedy);
}

/**
 * A denial is only a warning, because this command may run with other credentials than the workers.
 */
async function checkAccess(connection: Connection, namespace: string): Promise<Finding[]> {
  const { probeNamespace } = await import("../../server/temporal/connection.ts");
  const error = await probeNamespace(connection, namespace, temporalTimeoutMs);
  if (error === null) return [];
  const fix = `check that namespace ${namespace} exists, and that the workers' API key or certificate may use it: members cannot be changed otherwise`;
  return [{ check: "Temporal namespace", ok: true, found: error, fix, warning: true }];
}

async function checkSearchAttributes(connection: Connection, namespace: string): Promise<Finding> {
  const { missingSearchAttributes, searchAttributesWanted } = await import(
    "../../server/temporal/search-attributes.ts"
  );
  const missing = await missingSearchAttributes(connection, namespace);
  const check = "Temporal search attributes";
  const needed = `members cannot be changed without these in namespace ${namespace}: ${searchAttributesWanted}`;
  if (missing === null) return finding(check, true, `could not be checked; ${needed}`, "");
  return finding(
    check,
    missing.length === 0,
    missing.length === 0 ? "all there" : `missing ${missing.join(", ")}`,
    `create them: ${needed}`,
  );
}

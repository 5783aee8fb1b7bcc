import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { connect } from "node:tls";
import type { Connection } from "@temporalio/client";
import { RequestError } from "../../client/errors.ts";
import type { ClusterAnswer, Member } from "../../client/types.ts";
import { createDurabilityCheck } from "../../proposals/store/durability.ts";
import { createMaxmemoryCheck } from "../../proposals/store/maxmemory.ts";
import { checkPermissions } from "../../proposals/store/permissions.ts";
import { askAsDefaultUser, askRedis } from "../../proposals/store/redis-probe.ts";
import { explain } from "../../proposals/store/redis-trouble.ts";
import { parseRedisUrl } from "../../proposals/store/redis-url.ts";
import { isNodeTooOld, nodeWanted } from "../../scripts/tools.mjs";
import { certificateTroubles, dayOf } from "../../server/access/certificates.ts";
import { variable } from "../../server/settings/sources.ts";
import { type Context, withClient } from "../context.ts";
import { exit, hintOf, tlsHintOf } from "../exit.ts";
import { type Health, healthOfAll, hearsQuorum } from "../health.ts";
import { io } from "../io.ts";
import { json, line, table } from "../output.ts";

/** `mend` says how to solve the problem. null: there is none. The JSON output has these names. */
type Finding = { readonly check: string; readonly ok: boolean; readonly found: string; readonly mend: string | null };
type Options = { readonly redis?: string; readonly temporal?: string; readonly temporalNamespace?: string };

const clockAheadSecondsMax = 2;
const certificatePatienceMs = 3_000;

export const doctor = withClient<Options>(async (context) => {
  const env = (name: string) => variable(io().env, name) ?? undefined;
  const redis = context.options.redis ?? env("EPOXY_REDIS") ?? env("REDIS_URL");
  const temporal = context.options.temporal ?? env("EPOXY_TEMPORAL") ?? env("TEMPORAL_ADDRESS");
  const namespace = context.options.temporalNamespace ?? env("EPOXY_TEMPORAL_NAMESPACE") ?? null;
  const findings = [
    checkNode(),
    ...(await checkCluster(context)),
    ...(redis === undefined ? [] : await checkRedis(redis)),
    ...(temporal === undefined ? [] : await checkTemporal(temporal, namespace)),
  ];
  const wrong = findings.filter((each) => !each.ok);
  if (context.json) json({ ok: wrong.length === 0, findings });
  else {
    line(
      table(
        ["", "check", "found"],
        findings.map((each) => [each.ok ? "ok" : "BAD", each.check, each.found]),
      ),
    );
    for (const each of wrong) if (each.mend !== null) line(`${each.check}: ${each.mend}`);
    if (redis === undefined)
      line(
        "Redis was not checked: run this in its datacenter with EPOXY_REDIS set (or with --redis URL, but then `ps` shows its password).",
      );
    if (temporal === undefined) line("Temporal was not checked: give --temporal HOST:PORT (or EPOXY_TEMPORAL).");
  }
  return wrong.length === 0 ? exit.done : exit.error;
});

function finding(check: string, ok: boolean, found: string, cure: string): Finding {
  return { check, ok, found, mend: ok ? null : cure };
}

/** @param problem in the form "what is wrong: what to do" */
function failure(check: string, problem: string): Finding {
  const [found = "", ...cure] = problem.split(": ");
  return finding(check, false, found, cure.join(": "));
}

function checkNode(): Finding {
  return finding("Node.js", !isNodeTooOld(), process.versions.node, `install Node.js ${nodeWanted}`);
}

async function checkCluster(context: Context<Options>): Promise<Finding[]> {
  try {
    const { cluster, members } = await healthOfAll(context);
    const epochs = new Set(members.filter((each) => each.epoch !== null && each.status === "active").map((each) => each.epoch));
    // A ready voter hears from a quorum.
    const hasQuorum = members.some((each) => each.votes && hearsQuorum(each));
    return [
      ...members.flatMap((each) => [...checkMember(each, cluster, hasQuorum), ...checkStalls(each)]),
      ...(await Promise.all(cluster.replicas.map(checkCertificate))).flat(),
      ...members.flatMap(checkSettings),
      ...checkVersions(members),
      checkFormat(cluster, members),
      ...checkDeleted(cluster),
      finding(
        "epochs",
        epochs.size <= 1,
        [...epochs].join(", "),
        "a datacenter in an older epoch catches up by itself; if it does not, see its log",
      ),
      cluster.replica.status === "joining" || cluster.replica.status === "removed"
        ? checkAsked(cluster)
        : checkReconfiguration(cluster, hasQuorum),
    ];
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    const start = `start a server, or give the address of one with --api (asked: ${context.endpoints.join(", ")})`;
    return [finding("client API", false, error.message, tlsHintOf(error) ?? (error.status === 401 ? (hintOf(error) ?? start) : start))];
  }
}

/** The finding for a datacenter that belongs to no cluster, and so knows nothing about one. */
function checkAsked({ replica }: ClusterAnswer): Finding {
  return finding(
    "datacenter that was asked",
    false,
    `${replica.status}: it is in no cluster`,
    "a new datacenter waits until it is added (`epoxy members add`). One that was a member has lost its disk: run `epoxy doctor` at another datacenter, with --api URL",
  );
}

function checkReconfiguration({ coordinator, reconfiguration }: ClusterAnswer, hasQuorum: boolean): Finding {
  if (reconfiguration === null)
    return finding(
      "reconfiguration",
      false,
      "not known",
      `datacenter ${coordinator} has the coordinator: check that it answers, and that its Temporal and a worker run there${hasQuorum ? ". Reads and writes still work" : ""}`,
    );
  const isLate = reconfiguration.phase !== "settled" && Date.now() - reconfiguration.since > 3_600_000;
  return finding(
    "reconfiguration",
    !isLate,
    reconfiguration.phase,
    "a change has been under way for over an hour: `epoxy members` shows what it waits for, `epoxy members cancel` cancels it",
  );
}

const noQuorum =
  'No voter that answers has a quorum, so members cannot be changed now. If a majority is lost for good: docs/operating/recovery.md, "A majority is lost for good"';

function checkMember(member: Health, { coordinator, reconfiguration }: ClusterAnswer, hasQuorum: boolean): Finding[] {
  const isSettled = reconfiguration?.phase === "settled";
  const name = `datacenter ${member.id} (${member.name})`;
  const takeover =
    member.id === coordinator ? "epoxy --api URL members takeover (URL: the datacenter that takes over the coordinator), then " : "";
  if (member.refuses)
    return [
      finding(
        name,
        false,
        member.problems.join("; "),
        "it answers, but refuses this request: if it is for the token, give its servers the same tokens as the others",
      ),
    ];
  if (member.tlsHint !== null) return [finding(name, false, member.problems.join("; "), member.tlsHint)];
  if (!member.reachable) {
    const start = `start its servers, or repair the connection to ${member.apiUrl}`;
    const replace = `${takeover}epoxy members replace ${member.id} … (docs/operating/members.md, "Replace")`;
    return [
      finding(
        name,
        false,
        member.problems.join("; "),
        hasQuorum ? `${start}; if it is lost for good: ${replace}` : `${start}. ${noQuorum}`,
      ),
    ];
  }
  // A voter cannot be joining, nor can any datacenter while no change of members is under way. If one says so, its disk was emptied.
  if (member.status === "joining" && (member.votes || isSettled))
    return [
      finding(
        name,
        false,
        `joining, although ${member.votes ? "it is a voter" : "no change of members is under way"}: its disk was emptied`,
        hasQuorum
          ? `${takeover}epoxy members remove ${member.id}, and add it again once it is removed (docs/operating/recovery.md, "A disk is lost, or older than it was")`
          : `start the others. ${noQuorum}`,
      ),
    ];
  const secondsAhead = Math.round((member.clockAheadMs ?? 0) / 1_000);
  // A learner need not be ready. A voter must be, also while it copies its data again and reports that it is learning.
  const isAsExpected = member.ready || (member.status !== "active" && !member.votes);
  return [
    finding(
      name,
      isAsExpected,
      member.ready
        ? `${member.status}, ready, ${(member.roundTripMs ?? 0).toFixed(0)} ms`
        : `${member.status}, not ready: ${member.problems.join("; ")}`,
      "see the reasons above, and its server's log",
    ),
    finding(
      `${name} clock`,
      Math.abs(secondsAhead) <= clockAheadSecondsMax,
      secondsAhead === 0 ? "as here, to a second" : `${Math.abs(secondsAhead)} s ${secondsAhead > 0 ? "ahead of" : "behind"} here`,
      "synchronize both clocks by NTP: peers refuse each other if a clock is wrong",
    ),
    ...(member.warnings ?? []).map((warning) => failure(`${name} Redis`, warning)),
    ...(member.status === "active" ? checkPeers(name, member) : []),
  ];
}

/** A server keeps serving with its previous settings and its open connections, so these faults would otherwise show at its next restart. */
function checkSettings({ id, name, settingsProblems = [] }: Health): Finding[] {
  const remedy = "correct its files before its next restart, and run `epoxy config check` there";
  return settingsProblems.map((problem) => finding(`datacenter ${id} (${name}) settings`, false, problem, remedy));
}

function checkStalls({ id, name, stalls }: Health): Finding[] {
  return stalls.map(({ kind, found, remedy }) => finding(`datacenter ${id} (${name}) ${kind}`, false, found, remedy));
}

function checkPeers(name: string, { hears, untold }: Health): Finding[] {
  if (hears === null && untold === null) return [];
  const { heard, silent } = hears ?? { heard: [], silent: [] };
  const parts = [
    ...(heard.length === 0 ? [] : [`hears ${heard.join(", ")}`]),
    ...(silent.length === 0 ? [] : [`not ${silent.join(", ")}`]),
  ];
  const found = untold === null ? parts.join(", ") || "none" : `not known: ${untold}`;
  return [
    finding(
      `${name} peers`,
      untold === null && silent.length === 0,
      found,
      untold === null
        ? "check that those datacenters run, that they can be reached from there at their peer addresses (`epoxy members`), and that all have the same peer secret, and certificates of one authority. The log there has the reason"
        : "check that the datacenter that was asked can reach it at its peer address (`epoxy members`), and that both have the same peer secret, build and authority of certificates",
    ),
  ];
}

/** The certificate that a datacenter shows to the others. That of its API is looked at with its health. */
async function checkCertificate({ id, name, peerUrl }: Member): Promise<Finding[]> {
  const certificate = peerUrl.startsWith("https:") ? await certificateAt(new URL(peerUrl)) : undefined;
  if (certificate === undefined) return [];
  const check = `datacenter ${id} (${name}) certificate`;
  const troubles = certificateTroubles(certificate, peerUrl);
  if (troubles.length === 0) return [finding(check, true, `valid until ${dayOf(certificate.validTo)}`, "")];
  return troubles.map((trouble) => failure(check, trouble));
}

/** undefined: none is shown, or nothing answers, which is another finding. */
function certificateAt({ hostname, port }: URL): Promise<X509Certificate | undefined> {
  return new Promise((resolve) => {
    const host = hostname.replace(/^\[|\]$/g, "");
    // Nothing is sent, so anyone may answer.
    const socket = connect({
      host,
      port: Number(port || 443),
      rejectUnauthorized: false,
      ...(isIP(host) === 0 ? { servername: host } : {}),
    });
    const end = () => {
      resolve(socket.getPeerX509Certificate());
      socket.destroy();
    };
    socket.setTimeout(certificatePatienceMs, end);
    for (const event of ["secureConnect", "error", "close"]) socket.once(event, end);
  });
}

function checkVersions(members: readonly Health[]): Finding[] {
  const builds = [...new Set(members.flatMap(({ build }) => build ?? []))];
  if (builds.length === 0) return [];
  const replicasByBuild = builds.map(
    (build) => `${build} (${members.flatMap(({ id, build: its }) => (its === build ? [id] : [])).join(", ")})`,
  );
  return [
    finding(
      "versions",
      builds.length === 1,
      builds.length === 1 ? (builds[0] as string) : replicasByBuild.join(", "),
      "an upgrade is not finished: restart the older datacenters with the newer build, one after the other",
    ),
  ];
}

/** An older format is no problem. It is needed for as long as a datacenter may have to go back to its previous build. */
function checkFormat({ format = 1 }: ClusterAnswer, members: readonly Health[]): Finding {
  const known = Math.min(...members.map(({ knowsFormat }) => knowsFormat));
  const hint = `${format}. All datacenters know ${known}: once none needs its previous build any more, run \`epoxy members upgrade\``;
  return finding("format", true, members.length > 0 && known > format ? hint : `${format}`, "");
}

/** Never a problem. It says what could be saved. */
function checkDeleted({ deletedKeys, forgetsDeletedKeys }: ClusterAnswer): Finding[] {
  if (deletedKeys == null) return [];
  const cost = `${deletedKeys.count.toLocaleString("en")} when they were last counted, some ${(deletedKeys.bytes / 1e6).toFixed(1)} MB of Redis`;
  const end =
    forgetsDeletedKeys === true ? "each for a day or two" : "for ever, unless they are forgotten: see `epoxy members forget-deleted`";
  return [finding("deleted keys", true, `${cost}, ${end}`, "")];
}

async function checkRedis(url: string): Promise<Finding[]> {
  // The same check as in the server, which does not vote if it finds a problem.
  const ask = (...command: string[]) => askRedis(url, [command]).then(([answer]) => answer);
  try {
    await ask("PING");
    const problems = await createDurabilityCheck((commands) => askAsDefaultUser(url, commands))(ask);
    const full = await createMaxmemoryCheck()(ask);
    if (full !== null) problems.push(full);
    const missing = await checkPermissions(parseRedisUrl(url).username, ask, (commands) => askAsDefaultUser(url, commands));
    problems.push(...missing.map(({ text }) => text));
    if (problems.length === 0) return [finding("Redis", true, "keeps what it acknowledges", "")];
    return problems.map((problem) => failure("Redis", problem));
  } catch (error) {
    const { what, cure } = explain(error);
    return [finding("Redis", false, what, cure)];
  }
}

const temporalPatienceMs = 5_000;

async function checkTemporal(address: string, givenNamespace: string | null): Promise<Finding[]> {
  const { Connection } = await import("@temporalio/client");
  // The same connection as in the server, with TLS or a key if Temporal's own settings have them.
  const { connectionSettings, temporalTrouble } = await import("../../server/temporal/connection.ts");
  let namespace = givenNamespace ?? "default";
  try {
    const settings = connectionSettings({ address, namespace: givenNamespace });
    namespace = settings.namespace;
    // Without the client's own retries, which would hide the error behind a deadline.
    const connection = Connection.lazy({ ...settings.connection, interceptors: [] });
    try {
      const { serverVersion } = await connection.withDeadline(Date.now() + temporalPatienceMs, () =>
        connection.workflowService.getSystemInfo({}),
      );
      return [finding("Temporal", true, `server ${serverVersion}`, ""), await checkSearchAttributes(connection, namespace)];
    } finally {
      await connection.close();
    }
  } catch (error) {
    return [
      finding(
        "Temporal",
        false,
        temporalTrouble(error, address),
        `start Temporal at ${address}, or correct the address or the namespace ${namespace}. Reads and writes work without it, changes of the members do not`,
      ),
    ];
  }
}

async function checkSearchAttributes(connection: Connection, namespace: string): Promise<Finding> {
  const { missingSearchAttributes, searchAttributesWanted } = await import("../../server/temporal/search-attributes.ts");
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

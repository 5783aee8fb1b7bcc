/**
 * `GET /console/candidate`: whether the datacenter at an address could join now. It changes
 * nothing.
 */
import type { FastifyRequest } from "fastify";
import { EpoxyError } from "../../../protocol/errors.ts";
import type { Candidate } from "../../../protocol/messages.ts";
import { CONTROL_CHARACTER, parseMember, parseMemberUrl } from "../../../protocol/parse-member.ts";
import type { Others } from "../../console/others.ts";
import type { AppDeps } from "../../http/app-deps.ts";
import { isHttpUrl } from "../../http/http-url.ts";
import { expected, parseQuery } from "../../http/json.ts";
import { apiAddressProblemOf } from "./api-address.ts";
import { type Listed, mismatchOf, obstaclesOf, survey } from "./candidate.ts";

export type CandidateCheck = {
  /** The address for clients in the datacenter's settings. Null if it does not respond. */
  readonly apiUrl: string | null;
  /** `problem` is null for a check that passed. If the first one fails, there are no others. */
  readonly checks: readonly { readonly title: string; readonly problem: string | null }[];
};

const REACHABLE = "It responds at its peer address";
/** A problem may quote the response of a server that is not Epoxy's. */
const PROBLEM_CHARACTERS_MAX = 500;

/** @throws EpoxyError forbidden, badRequest */
export async function candidateCheck(
  deps: AppDeps,
  others: Pick<Others, "candidateAt">,
  { originalUrl, headers }: FastifyRequest,
): Promise<CandidateCheck> {
  // A server without tokens accepts a GET from any site's page. Such a page cannot set a header
  // unless `allowedOrigins` lists it.
  if (headers["epoxy-timeout-ms"] === undefined)
    throw new EpoxyError(
      "forbidden",
      "this route contacts another server, so a link cannot call it: send the header Epoxy-Timeout-Ms",
    );
  const { apiUrl, ...listed } = listedOf(originalUrl);
  const surveyed = await survey(others, listed);
  if (surveyed.candidate === null)
    return { apiUrl: null, checks: [checkOf(REACHABLE, `${surveyed.name} ${surveyed.failure}`)] };
  const result = checkCandidate(listed, surveyed.candidate, {
    cluster: deps.datacenter.cluster,
    format: deps.replica.report().format,
  });
  if (apiUrl === null) return result;
  const problem = await apiAddressProblemOf({ ...listed, apiUrl }, surveyed.candidate);
  return {
    ...result,
    checks: [...result.checks, checkOf("Its API address is plausible", problem)],
  };
}

/** Accepts what `POST /v1/cluster/replicas` accepts. @throws EpoxyError badRequest */
function listedOf(url: string): Listed & { readonly apiUrl: string | null } {
  const { name, ...query } = parseQuery(url, ["name", "peerUrl", "apiUrl"]);
  const peerUrl = addressOf(query.peerUrl, "the peer address", "https://host:7111");
  const apiUrl = query.apiUrl
    ? addressOf(query.apiUrl, "the API address", "https://host:7110")
    : null;
  const parsed = parseMember({ name, peerUrl, apiUrl: peerUrl });
  if (parsed.kind === "refused") throw new EpoxyError("badRequest", `the ${parsed.message}`);
  return { ...parsed.member, apiUrl };
}

function addressOf(bytes: string | undefined, what: string, example: string): string {
  const url = parseMemberUrl(Buffer.from(bytes ?? "", "latin1").toString("utf8"));
  if (url === null || !isHttpUrl(url) || CONTROL_CHARACTER.test(url))
    throw expected(what, `a URL like ${example}, without user or query`);
  return url;
}

/** Exported for its test. */
export function checkCandidate(
  listed: Listed,
  candidate: Candidate,
  { cluster, format }: { readonly cluster: string; readonly format: number },
): CandidateCheck {
  const { name } = listed;
  const tooOld = `${name} supports format ${candidate.format}, but the cluster has format ${format}: install the release that the others run`;
  return {
    apiUrl: candidate.apiUrl,
    checks: [
      checkOf(REACHABLE, null),
      checkOf("Its name and its cluster's name match", mismatchOf(listed, candidate, cluster)),
      checkOf("Its store is empty", storeProblemOf(name, candidate)),
      checkOf(
        "It has a worker and is ready to join",
        obstaclesOf(name, candidate).join("; ") || null,
      ),
      checkOf("Its build supports the cluster's format", candidate.format < format ? tooOld : null),
    ],
  };
}

function storeProblemOf(name: string, { state, id, clusterId }: Candidate): string | null {
  if (state === "empty") return null;
  if (state === "member")
    return `the store of ${name} holds replica ${id} of the cluster ${clusterId}: check the address. Empty the store only if that replica is no longer needed`;
  return `the store of ${name} holds ${state === "removed" ? "a removed replica" : "a restored backup"}: stop it, empty its store, and start it again`;
}

function checkOf(title: string, problem: string | null): CandidateCheck["checks"][number] {
  return { title, problem: problem?.slice(0, PROBLEM_CHARACTERS_MAX) ?? null };
}

/**
 * The queries of version 1, for a rolling upgrade from 0.7.0: a signed `POST /epoxy/question` of
 * `{"sender","path"}`, with a response in JSON. The release that drops version 1 deletes this file
 * with protocol/wire/v1-adapter.ts.
 */
import type { FastifyInstance } from "fastify";
import { Pool } from "undici";
import type { Sender } from "../../proposals/api.ts";
import { PeerRefused, type PeerResponse, PeerUnreachable } from "../../proposals/ports.ts";
import { EpoxyError, type ErrorCode } from "../../protocol/errors.ts";
import { instanceName, parseInstanceName } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerQuery, PeerReply } from "../../protocol/messages.ts";
import type { Key, ReplicaId } from "../../protocol/types.ts";
import {
  checkPeerBody,
  checkPeerHeaders,
  checkPeerSender,
  signPeerRequest,
} from "../access/peer-signatures.ts";
import { sendError } from "../http/errors.ts";
import { valueFromJson, valueToJson } from "../http/json.ts";
import type { HttpPeersDeps } from "./client.ts";
import { PATH_REFUSALS, UNKNOWN_PATH } from "./paths.ts";
import { post } from "./post.ts";
import { explainPeerFailure } from "./reasons.ts";

const QUERY_PATH = "/epoxy/question";
const OWN_PATH = "/console/own";
const INSTANCES_PATH = "/v1/instances/";
const KEY_PATH = "/key/";
const CANDIDATE_PATH = "/v1/cluster/candidate";
const INIT_PATH = "/v1/cluster/init";
const PERMISSIONS_PATH = "/permissions";

/** Enough for the longest list of `epoxy init`. */
const QUERY_BYTES_MAX = 32 * 1024;

/** What tells a reply from the JSON of a server that is not Epoxy's. */
const FIELD_OF_REPLY: Partial<Record<PeerQuery["kind"], string>> = {
  candidate: "state",
  ownView: "figures",
  keyCopy: "version",
};

type Question = {
  readonly path: string;
  readonly forOverview?: boolean;
  readonly init?: { readonly step?: unknown };
};

type RouteDeps = Pick<HttpPeersDeps, "clock" | "secrets"> & {
  readonly handleQuery: (sender: Sender, query: PeerQuery) => Promise<PeerResponse>;
};

export function addV1QueryRoute(app: FastifyInstance, deps: RouteDeps): void {
  const { clock, secrets, handleQuery } = deps;
  // A scope of its own, since the messages are not in JSON.
  app.register(async (scope) => {
    scope.addContentTypeParser("application/json", { parseAs: "buffer" }, (_request, body, done) =>
      done(null, body),
    );
    scope.post(
      QUERY_PATH,
      {
        bodyLimit: QUERY_BYTES_MAX,
        onRequest: async ({ headers }) =>
          checkPeerHeaders(secrets.now(), { path: QUERY_PATH, headers, wallMs: clock.wallMs() }),
      },
      async ({ headers, body }, response) => {
        const bytes = Buffer.isBuffer(body) ? body : Buffer.alloc(0);
        checkPeerBody(secrets.now(), { headers, body: bytes });
        const question = parseQuestion(bytes);
        checkPeerSender(secrets.now(), headers, question.sender);
        // A datacenter of this release does not vote if its store cannot hold leases.
        if (question.path === PERMISSIONS_PATH) return { leaseProblem: null };
        const query = queryOf(question);
        const { reply } = await handleQuery(question.sender, query);
        if (reply.kind !== "refused") return replyToJson(reply);
        // 0.7.0 takes a 404 without an instance for an unknown path.
        const details = "id" in query ? { instance: query.id } : {};
        // Sent directly, so that the metrics do not count it as a refused message.
        return sendError(response, new EpoxyError(reply.code as ErrorCode, reply.message, details));
      },
    );
  });
}

/** @throws PeerRefused with the code `UNKNOWN_PATH` if no server is reached at this path */
export async function queryInV1(
  deps: Pick<HttpPeersDeps, "clock" | "secrets" | "header" | "connect">,
  input: {
    readonly id: ReplicaId | 0;
    readonly peerUrl: string;
    readonly query: PeerQuery;
    readonly deadlineMs: number;
  },
): Promise<{ readonly reply: PeerReply }> {
  const { clock, secrets, connect } = deps;
  const { id, peerUrl, query, deadlineMs } = input;
  const { clusterId, from, to, incarnation } = deps.header(id);
  const sender = { clusterId, from, to, incarnation };
  const body = Buffer.from(JSON.stringify({ sender, ...questionOf(query) }));
  const signed = signPeerRequest({
    secrets: secrets.now(),
    path: QUERY_PATH,
    sender,
    wallMs: clock.wallMs(),
    body,
  });
  const { origin, pathname } = new URL(peerUrl);
  const pool = new Pool(origin, { connect, maxResponseSize: fixedLimits.peerMessageBytesMax });
  const response = await post(clock, pool, {
    path: `${pathname.replace(/(?<!\/)\/+$/, "")}${QUERY_PATH}`,
    headers: { "content-type": "application/json", ...signed },
    body,
    deadlineMs,
  })
    .catch((error: unknown) => {
      throw new PeerUnreachable(`${peerUrl}: ${explainPeerFailure(error, peerUrl)}`);
    })
    .finally(() => pool.destroy());
  const { status } = response;
  const json = parseObject(response.body);
  const field = FIELD_OF_REPLY[query.kind];
  if (status === 200 && json !== null && (field === undefined || field in json))
    return { reply: replyFromJson(query, json) };
  const { code, message, instance } = Object(json?.["error"]) as Record<string, unknown>;
  // Epoxy's errors always have a code. Those of a proxy that forwards only some paths have none.
  const isUnknown =
    status === 404 ? instance === undefined : code === undefined && PATH_REFUSALS.includes(status);
  if (isUnknown)
    throw new PeerRefused(
      404,
      UNKNOWN_PATH,
      `${peerUrl} is not the peer port of a datacenter, or a proxy does not pass on /v2/epoxy/message`,
    );
  if (code === undefined)
    throw new PeerRefused(status, `http${status}`, `${peerUrl} responded with ${status}`);
  return { reply: { kind: "refused", code: String(code), message: String(message) } };
}

function questionOf(query: PeerQuery): Question {
  switch (query.kind) {
    case "candidate":
      return { path: CANDIDATE_PATH };
    case "init": {
      const { kind: _, ...init } = query;
      return { path: INIT_PATH, init };
    }
    case "keyCopy":
      return { path: KEY_PATH + Buffer.from(query.key, "latin1").toString("base64url") };
    case "instanceView":
      return { path: INSTANCES_PATH + instanceName(query.id) };
    case "ownView":
      return { path: OWN_PATH, forOverview: query.forOverview };
  }
}

/** The handler checks the key, and the fields of `init`. @throws EpoxyError notFound */
function queryOf({ path, forOverview, init }: Question): PeerQuery {
  if (path === CANDIDATE_PATH) return { kind: "candidate" };
  if (path === INIT_PATH)
    return { ...init, kind: "init", step: init?.step === "form" ? "form" : "check" } as PeerQuery;
  if (path === OWN_PATH) return { kind: "ownView", forOverview: forOverview === true };
  if (path.startsWith(KEY_PATH)) {
    const key = Buffer.from(path.slice(KEY_PATH.length), "base64url").toString("latin1");
    return { kind: "keyCopy", key: key as Key };
  }
  const id = path.startsWith(INSTANCES_PATH)
    ? parseInstanceName(path.slice(INSTANCES_PATH.length))
    : null;
  if (id !== null) return { kind: "instanceView", id };
  throw new EpoxyError("notFound", "this build serves no query for this path", { path });
}

function replyToJson(reply: PeerReply): object {
  const { kind: _, ...fields } = reply;
  switch (reply.kind) {
    case "initOk":
      return {
        ...fields,
        restoredFrom: reply.restoredFrom ?? undefined,
        purgesTombstones: reply.purgesTombstones ?? undefined,
      };
    case "keyCopyOk":
      return { ...fields, preview: undefined, value: valueToJson(reply.preview) };
    case "document":
      return JSON.parse(reply.json);
    default:
      return fields;
  }
}

function replyFromJson(query: PeerQuery, json: Readonly<Record<string, unknown>>): PeerReply {
  switch (query.kind) {
    case "candidate":
      return { ...json, kind: "candidateOk" } as PeerReply;
    case "init":
      return { restoredFrom: null, purgesTombstones: null, ...json, kind: "initOk" } as PeerReply;
    case "keyCopy": {
      const { value, ...fields } = json;
      const preview: unknown = valueFromJson(value, "the value of a copy");
      return { ...fields, kind: "keyCopyOk", preview } as PeerReply;
    }
    default:
      return { kind: "document", json: JSON.stringify(json) };
  }
}

function parseObject(bytes: Uint8Array): Readonly<Record<string, unknown>> | null {
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes).toString("utf8"));
    return typeof json === "object" ? (json as Record<string, unknown> | null) : null;
  } catch {
    return null;
  }
}

/** @throws EpoxyError badRequest */
function parseQuestion(bytes: Uint8Array): Question & { readonly sender: Sender } {
  const given = parseObject(bytes);
  const { clusterId, from, to, incarnation } = Object(given?.["sender"]) as Partial<Sender>;
  const isWhole =
    [given?.["path"], clusterId, incarnation].every((each) => typeof each === "string") &&
    [from, to].every(Number.isSafeInteger);
  if (!isWhole)
    throw new EpoxyError(
      "badRequest",
      'a query is {"sender":{"clusterId","from","to","incarnation"},"path"}',
    );
  return given as Question & { readonly sender: Sender };
}

/**
 * `GET /v1/verify` compares what the datacenters store, `GET /v1/verify/lost-history` finds the
 * versions of lost keys, and `POST /v1/verify/accept-loss` gives up lost records
 * (spec/INTEGRITY.md).
 */
import type { FastifyInstance } from "fastify";
import { Type } from "typebox";
import type { AcceptedLoss } from "../../proposals/api.ts";
import { within } from "../../proposals/timers.ts";
import type { Difference } from "../../protocol/comparison.ts";
import { parseStateName } from "../../protocol/state-names.ts";
import type { Key } from "../../protocol/types.ts";
import { STATE_NAME_BYTES_MAX } from "../../protocol/wire/scalars.ts";
import { findLostVersions } from "../changes/lost-history.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import {
  booleanOf,
  expected,
  keyToJson,
  parseQuery,
  positiveOf,
  valueToJson,
} from "../http/json.ts";
import { dataBytesOf, jsonPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";
import { AcceptLossResponse, LostHistoryResponse, VerifyResponse } from "./schemas/verify.ts";

const RECORD_NAMES = {
  value: "key",
  lease: "lease",
  idempotency: "idempotency",
  bucket: "bucket",
} as const;

export function addVerifyRoute(app: FastifyInstance, { replica, store, log }: AppDeps): void {
  const schema = {
    tags: ["cluster"],
    operationId: "verify",
    summary: "Compare one page of the records that the datacenters store",
    description: "Repeat the request with the `cursor` of the response until that is null.",
    querystring: Type.Object({
      cursor: Type.Optional(Type.String()),
      skip: Type.Optional(
        Type.String({
          description: "The ids of other datacenters to leave out, separated by commas.",
        }),
      ),
      voters: Type.Optional(
        Type.Boolean({ description: "Leaves out the learners. Only a voter accepts it." }),
      ),
    }),
    response: { 200: VerifyResponse },
  };
  const options = {
    config: { scope: "admin" },
    schema,
    exposeHeadRoute: false,
    serializerCompiler: () => JSON.stringify,
  } as const;
  app.get("/v1/verify", options, async ({ originalUrl }): Promise<VerifyResponse> => {
    const query = parseQuery(originalUrl, ["cursor", "skip", "voters"]);
    const from = nameOfCursor(query.cursor ?? "");
    const skip = query.skip ? query.skip.split(",").map((id) => positiveOf(id, "query.skip")) : [];
    const votersOnly = booleanOf(query.voters, "query.voters");
    const page = await replica.verifyPage({ from, skip, votersOnly });
    const summary =
      from === ""
        ? await store.summary().catch(logAndReturn(log, "the records could not be counted", null))
        : null;
    const members = replica.report().members?.members ?? [];
    const omitted = members.filter(
      ({ id }) => !skip.includes(id) && !page.members.some(({ replica }) => replica === id),
    );
    return {
      differences: page.differences.map(differenceToJson),
      datacenters: page.members.map(({ replica: id, hasLoss, unverified }) => {
        const name = members.find((member) => member.id === id)?.name ?? `replica ${id}`;
        return { id, name, hasLostRecords: hasLoss, unverified };
      }),
      ...(votersOnly && { omittedLearners: omitted.map(({ name }) => name) }),
      records: page.count,
      changing: page.changing.length,
      total: summary?.records ?? null,
      cursor: page.next === null ? null : Buffer.from(page.next, "latin1").toString("base64url"),
    };
  });
}

export function addLostHistoryRoute(
  app: FastifyInstance,
  deps: AppDeps,
  admission: Admission,
): void {
  const schema = {
    tags: ["cluster"],
    operationId: "listLostVersions",
    summary: "List the kept versions of the keys that this datacenter has lost, the newest first",
    description:
      "Repeat the request with the `cursor` of the response until that is null. A datacenter that knows of no loss lists nothing.",
    querystring: Type.Object({ cursor: Type.Optional(Type.String()) }),
    response: { 200: LostHistoryResponse },
  };
  const options = {
    config: { scope: "admin" },
    schema,
    exposeHeadRoute: false,
    serializerCompiler: () => JSON.stringify,
  } as const;
  app.get("/v1/verify/lost-history", options, async ({ originalUrl }, reply) => {
    const cursor = parseQuery(originalUrl, ["cursor"]).cursor || undefined;
    if (
      cursor === undefined &&
      !(await deps.replica.reportNow()).problemCodes.includes("recordsLost")
    )
      return { versions: [], cursor: null };
    const page = await findLostVersions(deps, cursor);
    const versions = () =>
      page.versions.map((each) => ({
        ...each,
        key: keyToJson(each.key),
        value: valueToJson(each.value),
      }));
    return jsonPayload(reply, admission, {
      body: () => ({ ...page, versions: versions() }),
      dataBytes: dataBytesOf(page.versions),
      isRead: true,
    });
  });
}

export function addAcceptLossRoute(app: FastifyInstance, { replica, clock }: AppDeps): void {
  const schema = {
    tags: ["cluster"],
    operationId: "acceptLoss",
    summary:
      "Let this datacenter serve again without the records that it has lost, if every voter has lost some",
    response: { 200: AcceptLossResponse },
  };
  /** It scans the whole store, so it can outlast several requests. */
  let accepting: Promise<AcceptedLoss | false> | null = null;
  /** It can end between two requests, and the next one must still learn of these learners. */
  let last: AcceptedLoss | null = null;
  app.post(
    "/v1/verify/accept-loss",
    { config: { scope: "admin" }, schema },
    async ({ headers }) => {
      const waitMs = timeoutOf(headers) / 2;
      accepting ??= replica
        .acceptLoss()
        .then((accepted) => {
          last = accepted || last;
          return accepted;
        })
        .finally(() => {
          accepting = null;
        });
      const accepted = await within(clock, waitMs, accepting);
      if (accepted === null) return { status: "inProgress" };
      return { status: accepted ? "accepted" : "notNeeded", ...last };
    },
  );
}

function nameOfCursor(cursor: string): string {
  const bytes = Buffer.from(cursor, "base64url");
  const name = bytes.toString("latin1");
  const isValid = bytes.toString("base64url") === cursor && name.length <= STATE_NAME_BYTES_MAX;
  if (isValid && (name === "" || parseStateName(name) !== null)) return name;
  throw expected("query.cursor", "the cursor of the previous page");
}

function differenceToJson({
  replica,
  name,
  kind: problem,
}: Difference): VerifyResponse["differences"][number] {
  const { kind = "value", id = name } = parseStateName(name) ?? {};
  return {
    replica,
    problem,
    record: id === "" ? "members" : RECORD_NAMES[kind],
    name: keyToJson(id as Key),
  };
}

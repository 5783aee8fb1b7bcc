/** `POST /v1/reads`: reads many keys at once, and also keys that a proxy would change in a path. */

import type { FastifyInstance } from "fastify";
import type { ReadMode, Throttle } from "../../proposals/api.ts";
import { createTimeline, enter, type Timeline } from "../../proposals/timeline.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { checkPermission } from "../access/tokens.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { asList, asObject, onlyFields } from "../http/fields.ts";
import { entryToJson, expected, keyFromJson } from "../http/json.ts";
import { dataBytesOf, jsonPayload } from "../http/large-json.ts";
import { createReadBudget, type ReadBudget, responseTooLarge } from "../http/read-budget.ts";
import type { RouteRequest, RouteResponse } from "../http/request.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { parseMaxAge, readBounded, type Served } from "./max-age.ts";
import { costOf, readModeOf } from "./read-mode.ts";
import { TimeoutHeaders } from "./schemas/headers.ts";
import { ReadsBody, ReadsResponse, readsResponses } from "./schemas/keys.ts";

type Reads = {
  readonly keys: readonly Key[];
  readonly mode: ReadMode;
  readonly maxAgeMs: number | null;
};
type ReadKey = (
  key: Key,
  timeoutMs: number,
  throttle: Throttle,
  timeline: Timeline,
) => Promise<KeyState | null>;
type Entry = KeyState & { readonly key: Key };

export function addReadsRoute(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  app.post(
    "/v1/reads",
    {
      // The body, which is not read yet, says whether other datacenters are needed. `admission.run`
      // gets the exact cost.
      config: { scope: "read", isRead: true, checksKeys: true, cost: () => "cheap" },
      schema: {
        tags: ["kv"],
        operationId: "readKeys",
        summary: "Read several keys, each on its own",
        headers: TimeoutHeaders,
        body: ReadsBody,
        response: { 200: ReadsResponse },
        documented: { response: readsResponses },
      },
      // The schemas only document, as for proposals.
      validatorCompiler: () => () => true,
      serializerCompiler: () => JSON.stringify,
    },
    async (request, reply) => {
      const response = await readKeys(deps, admission, request);
      reply.header("epoxy-replica", deps.replica.header(0).from);
      return jsonPayload(reply, admission, response);
    },
  );
}

/** @throws EpoxyError badRequest, tooLarge, and what `Replica.read` throws */
export async function readKeys(
  deps: AppDeps,
  admission: Admission,
  request: RouteRequest,
): Promise<RouteResponse> {
  const { headers, body, permissions, budget } = request;
  const { keys, mode, maxAgeMs } = parseReads(body);
  request.audit?.note({ keys: keys.map((key) => ({ key, action: "get" })) });
  for (const key of keys) checkPermission(permissions, "read", key);
  const { replica } = deps;
  const timeoutMs = timeoutOf(headers);
  const commands = keys.length;
  budget?.spendKeys(keys.length);
  const readEach = (leftMs: number, read: ReadKey) =>
    readAll(
      deps,
      budget ?? createReadBudget(deps.limits.resultsBytesMax),
      keys,
      leftMs,
      read,
      request.timeline,
    );
  const inMode = (leftMs: number) =>
    readEach(leftMs, (key, ms, throttle, timeline) =>
      replica.read(key, mode, ms, throttle, timeline),
    );
  if (maxAgeMs === null)
    return responseOf(
      await admission.run(() => inMode(timeoutMs), { cost: costOf(mode), commands }),
    );
  const { result, read } = await readBounded(deps, admission, {
    timeoutMs,
    commands,
    async local(leftMs) {
      const entries = await readEach(leftMs, (key, ms, throttle, timeline) =>
        replica.readIfFresh(key, maxAgeMs, ms, throttle, timeline),
      );
      return entries.length === keys.length ? entries : null;
    },
    linearizable: inMode,
  });
  return responseOf(result, read);
}

function responseOf(entries: readonly Entry[], read?: Served): RouteResponse {
  return {
    status: 200,
    dataBytes: dataBytesOf(entries),
    isRead: true,
    body: () => ({ entries: entries.map(entryToJson), read }),
  };
}

/** @throws EpoxyError badRequest */
function parseReads(body: unknown): Reads {
  const fields = onlyFields(asObject(body, "the body"), ["keys", "read", "maxAgeMs"], "the body");
  const keys = asList(fields["keys"], "keys");
  if (keys.length < 1 || keys.length > fixedLimits.commandsMax)
    throw expected(
      "keys",
      `a list of 1 to ${fixedLimits.commandsMax} keys; there are ${keys.length}`,
    );
  return {
    keys: keys.map((key, i) => keyFromJson(key, `keys[${i}]`)),
    mode: readModeOf(fields["read"], "read"),
    maxAgeMs: parseMaxAge(fields, "maxAgeMs"),
  };
}

/**
 * Reads in the order of `keys`, one quorum request's worth of keys at a time. It stops before the
 * first key for which `read` returns null.
 *
 * @throws EpoxyError tooLarge, and what `read` throws
 */
async function readAll(
  { clock }: AppDeps,
  budget: ReadBudget,
  keys: readonly Key[],
  timeoutMs: number,
  read: ReadKey,
  timeline: Timeline,
): Promise<readonly Entry[]> {
  const startMs = clock.monotonicMs();
  const entries: Entry[] = [];
  let bytes = 0;
  for (let at = 0; at < keys.length; at += fixedLimits.readKeysMax) {
    const leftMs = Math.max(1, timeoutMs - (clock.monotonicMs() - startMs));
    const page = keys.slice(at, at + fixedLimits.readKeysMax);
    // Concurrent reads may be in different phases, so each of them has a timeline.
    const timelines = page.length === 1 ? null : page.map(createTimeline);
    if (timelines !== null) enter(clock, timeline, timelines);
    for (const [key, state] of await Promise.all(
      page.map(
        async (key, i) =>
          [key, await read(key, leftMs, budget.throttle, timelines?.[i] ?? timeline)] as const,
      ),
    )) {
      if (state === null) return entries;
      bytes += key.length + (state.value?.length ?? 0);
      if (bytes > budget.responseBytesMax) throw responseTooLarge(budget.responseBytesMax);
      entries.push({ key, ...state });
    }
  }
  return entries;
}

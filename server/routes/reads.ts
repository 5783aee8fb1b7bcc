/** `POST /v1/reads`: reads many keys at once, and also keys that a proxy would change in a path. */

import type { FastifyInstance } from "fastify";
import type { ReadMode } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { checkPermission } from "../access/tokens.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { asList, asObject, onlyFields } from "../http/fields.ts";
import { entryToJson, expected, keyFromJson, parseQuery } from "../http/json.ts";
import type { RouteRequest } from "../http/request.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { maxAgeOf, readBounded } from "./max-age.ts";
import { costOf, readModeOf } from "./read-mode.ts";
import { TimeoutHeaders } from "./schemas/headers.ts";
import { ReadsBody, ReadsResponse } from "./schemas/keys.ts";

type Reads = { readonly keys: readonly Key[]; readonly mode: ReadMode; readonly maxAgeMs: number | null };
type ReadKey = (key: Key, timeoutMs: number) => Promise<KeyState | null>;
type Entry = KeyState & { readonly key: Key };

export function addReadsRoute(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  app.post(
    "/v1/reads",
    {
      // The body, which is not read yet, says whether other datacenters are needed. `admission.run` gets the exact cost.
      config: { scope: "read", checksKeys: true, cost: () => "cheap" },
      schema: {
        tags: ["kv"],
        operationId: "readKeys",
        summary: "Read several keys, each on its own",
        headers: TimeoutHeaders,
        body: ReadsBody,
        response: { 200: ReadsResponse },
      },
      // The schemas only document, as for proposals.
      validatorCompiler: () => () => true,
      serializerCompiler: () => JSON.stringify,
    },
    (request) => readKeys(deps, admission, request),
  );
}

/** @throws EpoxyError badRequest, tooLarge, and what `Replica.read` throws */
export async function readKeys(deps: AppDeps, admission: Admission, { originalUrl, headers, body, permissions }: RouteRequest) {
  parseQuery(originalUrl, []);
  const { keys, mode, maxAgeMs } = parseReads(body);
  for (const key of keys) checkPermission(permissions, "read", key);
  const { replica } = deps;
  const [timeoutMs, commands] = [timeoutOf(headers), keys.length];
  const inMode = (leftMs: number) => readAll(deps, keys, leftMs, (key, ms) => replica.read(key, mode, ms));
  if (maxAgeMs === null)
    return { entries: (await admission.run(() => inMode(timeoutMs), { cost: costOf(mode), commands })).map(entryToJson) };
  const { result, read } = await readBounded(deps, admission, {
    timeoutMs,
    commands,
    async local(leftMs) {
      const entries = await readAll(deps, keys, leftMs, (key, ms) => replica.readIfFresh(key, maxAgeMs, ms));
      return entries.length === keys.length ? entries : null;
    },
    linearizable: inMode,
  });
  return { entries: result.map(entryToJson), read };
}

/** @throws EpoxyError badRequest */
function parseReads(body: unknown): Reads {
  const fields = onlyFields(asObject(body, "the body"), ["keys", "read", "maxAgeMs"], "the body");
  const keys = asList(fields["keys"], "keys");
  if (keys.length < 1 || keys.length > fixedLimits.commandsMax)
    throw expected("keys", `a list of 1 to ${fixedLimits.commandsMax} keys; there are ${keys.length}`);
  return {
    keys: keys.map((key, i) => keyFromJson(key, `keys[${i}]`)),
    mode: readModeOf(fields["read"], "read"),
    maxAgeMs: maxAgeOf(fields, "maxAgeMs"),
  };
}

/**
 * Reads in the order of `keys`, one quorum request's worth of keys at a time, since all their values are held in memory. It stops before
 * the first key for which `read` returns null.
 *
 * @throws EpoxyError tooLarge, and what `read` throws
 */
async function readAll({ limits, clock }: AppDeps, keys: readonly Key[], timeoutMs: number, read: ReadKey): Promise<readonly Entry[]> {
  const startMs = clock.monotonicMs();
  const entries: Entry[] = [];
  let bytes = 0;
  for (let at = 0; at < keys.length; at += fixedLimits.readKeysMax) {
    const leftMs = Math.max(1, timeoutMs - (clock.monotonicMs() - startMs));
    const page = keys.slice(at, at + fixedLimits.readKeysMax);
    for (const [key, state] of await Promise.all(page.map(async (key) => [key, await read(key, leftMs)] as const))) {
      if (state === null) return entries;
      bytes += key.length + (state.value?.length ?? 0);
      if (bytes > limits.resultsBytesMax)
        throw new EpoxyError(
          "tooLarge",
          `the response would take more than ${limits.resultsBytesMax / 2 ** 20} MiB: read fewer keys at once`,
        );
      entries.push({ key, ...state });
    }
  }
  return entries;
}

/**
 * `GET /gateway/collect`: the lists of the Consul gateway (spec/CONSUL.md step 7a). It is not part
 * of the public API.
 */

import type { FastifyInstance } from "fastify";
import { streamName } from "../changes/search.ts";
import { type CollectInput, collectPage } from "../collect/page.ts";
import { createSummaryCache } from "../collect/summary-cache.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { booleanOf, expected, parseQuery } from "../http/json.ts";
import { dataBytesOf, jsonPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { listed } from "./lists.ts";
import { cursorOf, keyOfCursor, parsePrefixParameter } from "./pages.ts";
import { LIST_MODES } from "./read-mode.ts";

const PARAMETERS = [
  "prefix",
  "read",
  "cursor",
  "entries",
  "summary",
  "separator",
  "keysPerFolder",
  "barrierAt",
] as const;
const ENTRIES = ["values", "keys", "none"] as const;

export function addCollectRoute(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  const cache = createSummaryCache(deps);
  app.addHook("onClose", async () => cache.close());
  app.get(
    "/gateway/collect",
    { config: { scope: "read" }, schema: { hide: true } },
    async ({ originalUrl, headers }, reply) => {
      const query = parseQuery(originalUrl, PARAMETERS);
      const { separator = "", keysPerFolder = "1" } = query;
      const read = oneOf(query.read, LIST_MODES, "query.read");
      const entries = oneOf(query.entries, ENTRIES, "query.entries");
      if (entries === "none" && read !== "local")
        throw expected("query.read", "local, since query.entries is none");
      if (!/^[1-9]\d{0,8}$/.test(keysPerFolder))
        throw expected("query.keysPerFolder", "an integer from 1 to 999999999");
      deps.replica.assertPermits("readStore");
      const stream = streamName(deps);
      const input: CollectInput = {
        prefix: parsePrefixParameter(query.prefix),
        after: keyOfCursor(query.cursor ?? ""),
        read: query.barrierAt === stream ? "local" : read,
        timeoutMs: timeoutOf(headers),
        separator,
        keysPerFolder: Number(keysPerFolder),
        withEntries: entries !== "none",
        withSummary: booleanOf(query.summary, "query.summary"),
        assertRoom: entries === "values" ? admission.responses.assertRoom : undefined,
      };
      const page = await admission.list(input, (admitted) => collectPage(deps, cache, admitted));
      const body = () => ({
        entries: page.entries.map((entry) => listed(entry, entries === "keys")),
        summary: page.summary,
        cursor: cursorOf(page.next),
        stream,
      });
      const dataBytes = dataBytesOf(page.entries, entries === "values");
      return jsonPayload(reply, admission, { body, dataBytes, isRead: true });
    },
  );
}

/** The first choice is the default. @throws EpoxyError badRequest */
function oneOf<Choice extends string>(
  given: string | undefined,
  choices: readonly Choice[],
  where: string,
): Choice {
  const found = choices.find((choice) => given === undefined || choice === given);
  if (found === undefined) throw expected(where, `one of ${choices.join(", ")}`);
  return found;
}

/** `/v1/kv/` and `/v1/txn`. */

import type { FastifyInstance, FastifyReply } from "fastify";
import type { ConsulValue } from "../../lib/input/consul-value.ts";
import { folderOf } from "../../server/collect/folders.ts";
import { type ReadMode, TIMEOUT_MS } from "../cluster/epoxy.ts";
import { listPages } from "../cluster/lists.ts";
import type { Query, Result } from "../cluster/queries.ts";
import type { Range } from "../cluster/subscriptions.ts";
import { transact, transactStale } from "../cluster/transact.ts";
import { parseTransaction } from "../rules/bodies.ts";
import { trackContention } from "../rules/busy-keys.ts";
import { checkKey, checkPrefix, holderIdOf, sessionIdOf, uint64Of } from "../rules/fields.ts";
import { keyIndex, prefixIndex, summaryOf } from "../rules/indexes.ts";
import { RESULTS_BYTES_MAX, splitIntoPages, VALUE_BYTES_MAX } from "../rules/limits.ts";
import { namesOf } from "../rules/paths.ts";
import { keysToRead, planTransaction, resultsAt } from "../rules/plans.ts";
import { itemOf, SESSIONS, type Stored } from "../rules/records.ts";
import { Refusal } from "../rules/refusal.ts";
import { NO_ARGUMENTS, type Operation, READ_VERBS } from "../rules/verbs.ts";
import { checkAccess, checkSessionAccess, readableOf } from "./access.ts";
import { describeOperations } from "./audit.ts";
import {
  bodyOf,
  encodeJson,
  parametersOf,
  type RouteDeps,
  reserveUntilSent,
  restOf,
  sendJson,
  serveQuery,
  withQueryHeaders,
} from "./request.ts";

const VERB_OF_PARAMETER = { cas: "cas", acquire: "lock", release: "unlock" } as const;
const EMPTY: ConsulValue = { ...NO_ARGUMENTS, lockIndex: 0 };
const isRead = ({ verb }: Operation): boolean => READ_VERBS.some((each) => each === verb);

export function addKvRoutes(app: FastifyInstance, deps: RouteDeps): void {
  for (const path of ["/v1/kv", "/v1/kv/*"])
    app.get(path, { config: { scope: "read" } }, (request, reply) => {
      const parameters = parametersOf(request);
      return (parameters.has("recurse") || parameters.has("keys") ? getPrefix : getKey)(
        deps,
        reply,
        parameters,
      );
    });
  app.put(
    "/v1/kv/*",
    { config: { scope: "write" }, bodyLimit: VALUE_BYTES_MAX },
    async (_request, reply) => sendJson(reply, await put(deps, reply)),
  );
  app.delete("/v1/kv/*", { config: { scope: "write" } }, async (_request, reply) =>
    sendJson(reply, await remove(deps, reply)),
  );
  // The limit leaves room for base64 and for the keys.
  app.put(
    "/v1/txn",
    { config: { scope: "read", mayBeRead: true }, bodyLimit: 2 * VALUE_BYTES_MAX },
    async (request, reply) => {
      const operations = parseTransaction(bodyOf(request));
      const parameters = parametersOf(request);
      request.audit?.note({ ...describeOperations(operations), isRead: operations.every(isRead) });
      request.audit?.admit();
      const allowsStale =
        parameters.has("stale") && !parameters.has("consistent") && operations.every(isRead);
      const { errors, pairs, isStale } = await execute(
        deps,
        reply,
        operations,
        allowsStale ? transactStale : transact,
      );
      withQueryHeaders(deps, reply, isStale);
      const Errors = errors.map(({ OpIndex, message }) => ({ OpIndex, What: message }));
      if (errors.length > 0) return sendJson(reply.code(409), { Results: null, Errors });
      return sendJson(reply, { Results: pairs.map((KV) => ({ KV })), Errors: null });
    },
  );
}

function getKey(
  deps: RouteDeps,
  reply: FastifyReply,
  parameters: URLSearchParams,
): Promise<FastifyReply> {
  const { epoxy, changes } = deps;
  const literal = checkKey(restOf(reply.request));
  const isRaw = parameters.has("raw");
  const read = async (name: string, mode: ReadMode) => {
    const tokenBase = await epoxy.tokenBase(changes.readTimeoutMs());
    const stored = await deps.readKey(name, mode);
    const index = keyIndex(tokenBase, stored.version);
    const item = itemOf(stored);
    const body = item && (isRaw ? item.value : encodeJson([pairOf(name, item, index)]));
    // The two names can have the same version, and a blocking query must notice when one replaces
    // the other.
    return {
      index: name === literal ? index : prefixIndex(tokenBase, name, summaryOf([stored])),
      body,
    };
  };
  return serveQuery(
    deps,
    reply,
    queryOf(reply, { name: literal, isPrefix: false }, `${isRaw}`, read),
    isRaw ? "text/plain; charset=utf-8" : undefined,
  );
}

function getPrefix(
  deps: RouteDeps,
  reply: FastifyReply,
  parameters: URLSearchParams,
): Promise<FastifyReply> {
  const literal = checkPrefix(restOf(reply.request));
  const keysOnly = parameters.has("keys");
  // Consul still accepts its original misspelling.
  const separator = keysOnly
    ? (parameters.get("separator") ?? parameters.get("seperator") ?? "")
    : "";
  const read = async (name: string, mode: ReadMode) => {
    const tokenBase = await deps.epoxy.tokenBase(deps.changes.readTimeoutMs());
    const { entries, summary } = await deps.readPrefix({ prefix: name, keysOnly, separator }, mode);
    const index = prefixIndex(tokenBase, name, summary);
    if (entries.length === 0 && !(keysOnly && name === "")) return { index, body: null };
    const pair = (entry: Stored) =>
      pairOf(entry.key, itemOf(entry) as ConsulValue, keyIndex(tokenBase, entry.version));
    const keyOrFolder = ({ key }: Stored) => folderOf(key, name, separator) ?? key;
    return {
      index,
      body: encodeJson(keysOnly ? [...new Set(entries.map(keyOrFolder))] : entries.map(pair)),
    };
  };
  return serveQuery(
    deps,
    reply,
    queryOf(reply, { name: literal, isPrefix: true }, `${keysOnly} ${separator}`, read),
  );
}

type ReadName = (name: string, mode: ReadMode) => Promise<Result>;

/** Reads the normalized name if nothing is found under the literal one (spec/CONSUL.md step 1a). */
function queryOf(
  { request }: FastifyReply,
  { name: literal, isPrefix }: Range,
  variant: string,
  read: ReadName,
): Query {
  const names = readableOf(request.permissions, namesOf(literal, isPrefix));
  const [first, second] = names as [string, string?];
  return {
    ranges: names.map((name) => ({ name, isPrefix })),
    variant: `${first === literal} ${variant}`,
    async read(mode) {
      const result = await read(first, mode);
      if (result.body !== null || second === undefined) return result;
      const fallback = await read(second, mode);
      return fallback.body === null ? result : fallback;
    },
  };
}

async function put(deps: RouteDeps, reply: FastifyReply): Promise<boolean> {
  const { request } = reply;
  const parameters = parametersOf(request);
  const condition = atMostOneOf(parameters, ["cas", "acquire", "release"]);
  const operation: Operation = {
    verb: condition === undefined ? "set" : VERB_OF_PARAMETER[condition],
    key: checkKey(restOf(request)),
    value: bodyOf(request),
    flags: uint64Of(parameters.get("flags"), "flags"),
    index: uint64Of(parameters.get("cas"), "cas"),
    session:
      sessionIdOf(parameters.get("acquire") ?? "") ?? holderIdOf(parameters.get("release") ?? ""),
  };
  request.audit?.note(describeOperations([operation]));
  const [error] = (await execute(deps, reply, [operation])).errors;
  // Patroni creates a new session when it sees "invalid session".
  if (error?.kind === "badSession") throw new Refusal(500, error.message);
  return error === undefined;
}

async function remove(deps: RouteDeps, reply: FastifyReply): Promise<boolean> {
  const { request } = reply;
  const parameters = parametersOf(request);
  const condition = atMostOneOf(parameters, ["cas", "recurse"]);
  if (condition === "recurse") return removePrefix(deps, reply, checkPrefix(restOf(request)));
  const key = checkKey(restOf(request));
  const index = uint64Of(parameters.get("cas"), "cas");
  const verb = condition === "cas" ? "delete-cas" : "delete";
  return (await execute(deps, reply, [{ ...NO_ARGUMENTS, verb, key, index }])).errors.length === 0;
}

/** The keys that fit into one transaction are deleted atomically. */
async function removePrefix(
  deps: RouteDeps,
  reply: FastifyReply,
  prefix: string,
): Promise<boolean> {
  checkAccess(reply.request.permissions, "write", prefix);
  for await (const { entries } of listPages(deps.epoxy, prefix, {
    read: "linearizable",
    entries: "keys",
    timeoutMs: TIMEOUT_MS,
  })) {
    const deletes = entries.map(({ key }): Operation => ({ ...NO_ARGUMENTS, verb: "delete", key }));
    // After a failure from here on, some of the keys may be deleted.
    reply.request.audit?.note({ outcome: "unknown" });
    for (const page of splitIntoPages(deletes)) await execute(deps, reply, page);
  }
  reply.request.audit?.note({ outcome: "ok" });
  return true;
}

function atMostOneOf<Name extends string>(
  parameters: URLSearchParams,
  names: readonly Name[],
): Name | undefined {
  const given = names.filter((name) => parameters.has(name));
  if (given.length > 1)
    throw new Refusal(400, `Conflicting flags: give only one of ${given.join(", ")}`);
  return given[0];
}

async function execute(
  deps: RouteDeps,
  reply: FastifyReply,
  operations: readonly Operation[],
  run: typeof transact = transact,
) {
  const { epoxy } = deps;
  const { permissions } = reply.request;
  for (const operation of operations)
    checkAccess(permissions, isRead(operation) ? "read" : "write", operation.key);
  const tokenBase = await epoxy.tokenBase();
  const contentionOf = trackContention(operations);
  const {
    plan,
    view: found,
    versions,
    isStale = false,
  } = await run(epoxy, keysToRead(operations), (view) => {
    for (const { verb, session } of operations)
      if (session !== null && verb !== "check-session")
        checkSessionAccess(permissions, view(SESSIONS + session));
    const planned = planTransaction(view, tokenBase, operations, contentionOf(view));
    // The size of the response is checked before the commit, so that a refusal changes nothing.
    const bytes = planned.results.reduce(
      (sum, { operation, item }) =>
        sum + (operation.verb.startsWith("get") ? (item?.value.length ?? 0) : 0),
      0,
    );
    if (bytes > RESULTS_BYTES_MAX)
      throw new Refusal(
        413,
        `The results exceed ${RESULTS_BYTES_MAX} bytes: get fewer keys in one transaction`,
      );
    if (bytes > 0) reserveUntilSent(deps, reply, operations, bytes);
    return planned;
  });
  const pairs = resultsAt(found, tokenBase, plan).flatMap(
    ({ operation: { verb, key }, item, index }) => {
      if (item === null) return verb === "get-or-empty" ? pairOf(key, EMPTY, 0) : [];
      const shown = verb.startsWith("get") ? item : { ...item, value: EMPTY.value };
      return pairOf(key, shown, index ?? keyIndex(tokenBase, versions.get(key) ?? 0));
    },
  );
  if (plan.errors.length > 0) reply.request.audit?.note({ outcome: "failed" });
  return { errors: plan.errors, pairs, isStale };
}

function pairOf(
  Key: string,
  { value, flags, lockIndex, session }: ConsulValue,
  index: number,
): object {
  const Value = value.length === 0 ? null : Buffer.from(value).toString("base64");
  return {
    LockIndex: lockIndex,
    Key,
    Flags: flags,
    Value,
    Session: session ?? undefined,
    CreateIndex: index,
    ModifyIndex: index,
  };
}

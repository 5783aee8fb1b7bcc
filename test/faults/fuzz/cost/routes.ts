/**
 * A target for each route of the public API, and another one for each route that can be
 * multiplexed.
 */
import { maxHeaderSize } from "node:http";
import { defaultLimits, fixedLimits } from "../../../../protocol/limits.ts";
import { MULTIPLEXED_PATH } from "../../../../server/routes/multiplexed.ts";
import { type Document, type Operation, operationsOf } from "../../../support/openapi.ts";
import { virtualClock } from "../../../support/virtual-clock.ts";
import { formed } from "../../../support/virtual-cluster.ts";
import { virtualNetwork } from "../../../support/virtual-network.ts";
import { virtualServer } from "../../../support/virtual-servers.ts";
import {
  addStoreLatency,
  type Ending,
  restoreKeys,
  stored,
  storeLargeDeletes,
} from "./datacenter.ts";
import { examplesOf } from "./examples.ts";
import type { Outcome, Target } from "./search.ts";
import { type Path, toJson } from "./shapes.ts";

type Route = Pick<Operation, "parameters" | "requestBody"> & {
  readonly method: string;
  readonly path: string;
};
type Fields = Record<string, unknown>;
/** The names of its fields are the places of OpenAPI's parameters. */
type Input = {
  readonly path: Fields;
  readonly query: Fields;
  readonly header: Fields;
  readonly body?: unknown;
};
type Encoded = {
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body?: Buffer;
};
type Send = (request: Encoded) => Promise<Outcome & { readonly start: string }>;

const JSON_TYPE = { "content-type": "application/json" };
/** A stream that does not end is read for this long, in virtual time. */
const STREAM_MS = 100;
/**
 * The routes that read the change stream. Their targets begin with large deletes as its newest
 * changes.
 */
const READS_CHANGES = /^GET \/(v1\/(deletions|history|watch)|console\/key(\/history|\/value)?)$/;

export async function routeTargets(t: Ending): Promise<Target[]> {
  const cluster = await formed(t, { datacenters: 1 });
  addStoreLatency(cluster);
  const { replica, store } = cluster.process(1);
  const consolePaths: string[] = [];
  const deps = {
    // There is no Temporal here, and inputs must not make the server connect to the URLs in them.
    replica: { ...replica, coordinatorRequest: async () => ({ generation: 1, id: 0 }) },
    connectPeer: (_options, done) => done(new Error("connection refused"), null),
    store,
  };
  const { app, url } = await virtualServer(t, deps, (built) =>
    built.addHook("onRoute", ({ method, url: path, schema, config }) => {
      if (method === "GET" && schema?.hide === true && config?.scope !== undefined)
        consolePaths.push(path.replace(/:(\w+)/, "{$1}"));
    }),
  );
  const send: Send = (request) => exchange(url, request);
  const document: Document = (await app.inject("/openapi.json")).json();
  const { lease } = await replica.grantLease({
    ttlMs: fixedLimits.leaseTtlMsMax,
    idempotencyKey: null,
    timeoutMs: 10_000,
  });
  const routes: Route[] = [
    ...operationsOf(document),
    ...(await Promise.all(consolePaths.map((path) => undocumented(send, path)))),
  ];
  let hasLargeDeletes = false;
  const targetOf = (
    name: string,
    seeds: unknown[],
    encodingOf: Target["encodingOf"],
    encode: (input: never) => Encoded | null,
  ): Target => ({
    name,
    seeds,
    encodingOf,
    async prepare(input) {
      const request = encode(input as never);
      if (request === null || !fits(request)) return null;
      await restoreKeys(cluster);
      if (READS_CHANGES.test(name) && !hasLargeDeletes) await storeLargeDeletes(cluster);
      hasLargeDeletes = READS_CHANGES.test(name);
      return {
        inputBytes: headBytes(request) + (request.body?.length ?? 0),
        run: () => send(request),
      };
    },
  });
  const targets: Target[] = [];
  for (const route of routes) {
    const name = `${route.method} ${route.path}`;
    const seeds = Object.keys(stored).flatMap((key) =>
      inputsOf(document, route, [key, lease, "1.1", "1", "http://site.test"]),
    );
    const encodingOf = ([place, ...rest]: Path) =>
      place === "body"
        ? takesJson(route)
          ? "json"
          : "binary"
        : rest.length > 0 || place === "query" || place === "header"
          ? "text"
          : "fixed";
    targets.push(targetOf(name, seeds, encodingOf, (input: Input) => plain(route, input)));
    const encode = (inputs: readonly Input[]) => multiplexed(route, inputs);
    if ((await send(encode(seeds.slice(0, 1)))).start.includes("requests[0] must be one of"))
      continue;
    const lists = seeds.map((seed) => [seed]);
    targets.push(
      targetOf(
        `${name} in ${MULTIPLEXED_PATH}`,
        lists,
        (path) => (path.length === 0 ? "binary" : encodingOf(path.slice(1))),
        encode,
      ),
    );
  }
  return targets;
}

/**
 * The console's routes are not in the document. The refusal of an unknown parameter lists the known
 * ones.
 */
async function undocumented(send: Send, path: string): Promise<Route> {
  const { start } = await send({
    method: "GET",
    path: `${path}?unknown`,
    headers: { "epoxy-timeout-ms": "1000" },
  });
  const names = /known: ([\w, ]+)/.exec(start)?.[1]?.split(", ") ?? [];
  const parameter = (place: string, name: string) => ({
    in: place,
    name,
    required: place === "path" || name === "key",
    schema: {},
  });
  const inPath = /\{(\w+)\}/.exec(path)?.slice(1) ?? [];
  return {
    method: "GET",
    path,
    parameters: [
      ...inPath.map((name) => parameter("path", name)),
      ...names.map((name) => parameter("query", name)),
    ],
  };
}

function inputsOf(
  document: Document,
  { parameters = [], requestBody }: Route,
  texts: readonly string[],
): Input[] {
  const [content] = Object.values(requestBody?.content ?? {});
  const [body, ...bodies] =
    content === undefined ? [] : examplesOf(document, content.schema, texts);
  const withValue = (
    input: Input,
    { in: place, name }: (typeof parameters)[number],
    value: unknown,
  ) => ({
    ...input,
    [place]: { ...input[place as "query"], [name]: value },
  });
  let least: Input = { path: {}, query: {}, header: {}, ...(body === undefined ? {} : { body }) };
  for (const each of parameters)
    if (each.required === true)
      least = withValue(least, each, examplesOf(document, each.schema, texts)[0]);
  const others = parameters.flatMap((each) =>
    examplesOf(document, each.schema, texts).map((value) => withValue(least, each, value)),
  );
  return [least, ...others, ...bodies.map((other) => ({ ...least, body: other }))];
}

function takesJson({ requestBody }: Route): boolean {
  return requestBody?.content["application/json"] !== undefined;
}

function headOf({ method, path }: Route, input: Input): Encoded {
  // A % stays, so that the server sees both valid and invalid escapes.
  const encoded = (value: unknown) => encodeURIComponent(String(value)).replaceAll("%25", "%");
  const query = Object.entries(input.query).map(([name, value]) => `${name}=${encoded(value)}`);
  return {
    method,
    path: `${path.replace(/\{(\w+)\}/, (_, name) => encoded(input.path[name]))}${query.length === 0 ? "" : `?${query.join("&")}`}`,
    headers: Object.fromEntries(
      Object.entries(input.header).map(([name, value]) => [name, String(value)]),
    ),
  };
}

function plain(route: Route, input: Input): Encoded {
  const head = headOf(route, input);
  if (input.body === undefined) return head;
  if (!takesJson(route)) return { ...head, body: Buffer.from(String(input.body)) };
  return {
    ...head,
    headers: { ...head.headers, ...JSON_TYPE },
    body: Buffer.from(toJson(input.body)),
  };
}

function multiplexed(route: Route, inputs: readonly Input[]): Encoded {
  const requests = inputs.map((input) => ({ ...headOf(route, input), body: input.body }));
  return {
    method: "POST",
    path: MULTIPLEXED_PATH,
    headers: JSON_TYPE,
    body: Buffer.from(toJson({ requests })),
  };
}

function headBytes({ path, headers }: Encoded): number {
  return path.length + Object.entries(headers).flat().join("").length;
}

/**
 * Whether the request passes HTTP's syntax and the limits that apply before any of Epoxy's code.
 */
function fits(request: Encoded): boolean {
  const isValid = Object.values(request.headers).every(
    (value) => !value.includes("\0") && !value.includes("\n"),
  );
  return (
    isValid &&
    headBytes(request) < maxHeaderSize - 256 &&
    (request.body?.length ?? 0) <= defaultLimits.requestBytesMax
  );
}

/** Keeps only the start of the response, so that the client adds little to the cost. */
function exchange(url: string, { method, path, headers, body }: Encoded): ReturnType<Send> {
  return new Promise((resolve) => {
    const outgoing = virtualNetwork.request(url, { method, path, headers }, (response) => {
      let outputBytes = 0;
      let start = "";
      let lines = 0;
      if (response.headers["content-type"] === "text/event-stream")
        virtualClock.after(STREAM_MS, () => response.destroy());
      response.on("data", (chunk: Buffer) => {
        outputBytes += chunk.length;
        for (let at = chunk.indexOf("\n"); at !== -1 && lines < 2; at = chunk.indexOf("\n", at + 1))
          lines++;
        start ||= chunk.toString("latin1", 0, 500);
      });
      response.on("close", () => {
        const status = Number(
          /^\{"request":\d+,"status":(\d+)/.exec(start)?.[1] ?? response.statusCode,
        );
        const isOneError = status >= 400 && status !== 412 && lines < 2;
        resolve({
          outputBytes,
          start,
          kind: status === 500 ? "crashed" : isOneError ? "refused" : "served",
        });
      });
    });
    // The server closes the connection after it has refused a body.
    outgoing.on("error", () => resolve({ outputBytes: 0, start: "", kind: "refused" })).end(body);
  });
}

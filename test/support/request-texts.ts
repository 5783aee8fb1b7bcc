/**
 * Requests as text, in spellings that `JSON.stringify` never produces, such as `-0`. Most are
 * valid, and have values at the edges of what the API accepts.
 */
import { fc } from "./fast-check.ts";

export type RequestText = {
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string | undefined;
};

const oneOf = (...texts: string[]) => fc.constantFrom(...texts);
/** Rarely invalid, so that a request with many fields is still accepted. */
const mostly = (valid, invalid) =>
  fc.oneof({ arbitrary: valid, weight: 40 }, { arbitrary: invalid, weight: 1 });
const list = (item, minLength = 1) =>
  fc.array(item, { minLength, maxLength: 3 }).map((items) => `[${items}]`);
/** A field whose value is null is left out. */
const object = (fields) =>
  fc.record(fields).map((values) => {
    const given = Object.entries(values).filter(([, text]) => text !== null);
    return `{${given.map(([name, text]) => `"${name}":${text}`)}}`;
  });
const maybe = (item) => fc.option(item, { freq: 2 });

const badNumber = oneOf("-1", "0.5", "1e400", "9007199254740992", '"-0"', "null", "[0]");
const version = mostly(
  oneOf("0", "-0", "-0.0", "-0e5", "-1e-400", "1", "1.0", "20e-1", "1E2", "9007199254740991"),
  badNumber,
);
const int64 = fc.oneof(
  version,
  oneOf("-9007199254740991", '"9223372036854775807"', '"-9223372036854775808"'),
);
const text = mostly(
  fc.oneof(
    oneOf('"a"', '"\\u0061"', '"a\\u0000"', '"\\u0000"', '"\\ufeffa"', '"\\ud83d\\ude00"', '"7"'),
    oneOf('"__proto__"', '"o1.ka"', '"m:loss"', '"a\\n"', `"${"é".repeat(512)}"`),
    fc
      .uint8Array({ minLength: 1, maxLength: 4 })
      .map((bytes) => `{"base64":"${Buffer.from(bytes).toString("base64")}"}`),
  ),
  oneOf('""', '"\\ud800"', '{"base64":"QR=="}', `"${"é".repeat(513)}"`, "7"),
);
const value = fc.oneof(text, oneOf('""', "null"));
const states = list(fc.oneof(value, object({ version })));
const withCondition = (fields) =>
  fc.oneof(
    object({ ...fields, expectVersion: version }),
    object({ ...fields, expectOneOf: states }),
    object({ ...fields, expectNoneOf: states }),
    object({ ...fields, expectPermanent: oneOf("true") }),
    object({ ...fields, expectAbsent: oneOf("true", "false") }),
  );

const path = fc
  .uint8Array({ minLength: 1, maxLength: 2 })
  .map((bytes) => `/v1/kv/k${Buffer.from(bytes).toString("hex").replace(/../g, "%$&")}`);
const tags = mostly(
  oneOf("*", '"0"', '"-0"', '"1", "2"', 'W/"1"', '"9007199254740991"', '"9007199254740992"'),
  oneOf("1"),
);
const idempotencyKey = mostly(
  fc.oneof(fc.uuid(), oneOf("~".repeat(256), "a b")),
  oneOf("~".repeat(257), "9999999\tk", "é"),
);
const headersOf = (fields) =>
  fc
    .record({ "idempotency-key": maybe(idempotencyKey), ...fields })
    .map((values) => Object.fromEntries(Object.entries(values).filter(([, one]) => one !== null)));

/** @param leaseId a lease that exists */
export function requestTexts(leaseId: string): fc.Arbitrary<RequestText> {
  const id = oneOf(leaseId, "0".repeat(32), "f".repeat(32));
  const lease = fc.option(
    id.map((one) => `"${one}"`),
    { freq: 2 },
  );
  const kind = (name: string) => ({ kind: oneOf(`"${name}"`), key: text });
  const simple = fc.oneof(
    object({ ...kind("set"), value: text, lease }),
    withCondition({ ...kind("checkAndSet"), newValue: value }),
    withCondition({ ...kind("checkAndSet"), newValue: text, lease }),
    object(kind("delete")),
    object(kind("get")),
    object({ ...kind("add"), delta: int64, min: maybe(int64) }),
  );
  const txn = object({
    kind: oneOf('"txn"'),
    checks: list(withCondition({ key: text }), 0),
    commands: list(simple, 0),
  });
  const proposal = object({ commands: list(fc.oneof(simple, txn)) });
  const grant = object({
    ttlMs: mostly(oneOf("2000", "6e4", "60000.0", "604800000"), fc.oneof(version, badNumber)),
    forKey: maybe(oneOf("true")),
    firstWrite: maybe(withCondition({ key: text, value: text })),
  });
  // In a multiplexed request, a header may be any JSON text.
  const multiplexed = object({
    method: oneOf('"POST"'),
    path: oneOf('"/v1/proposals"'),
    headers: object({ "idempotency-key": maybe(text), traceparent: maybe(text) }),
    body: proposal,
  });
  const post = (to, body) =>
    fc.record({
      method: oneOf("POST"),
      path: to,
      headers: headersOf({ "content-type": oneOf("application/json") }),
      body,
    });
  const write = (method: string, fields) =>
    fc.record({
      method: oneOf(method),
      path,
      headers: headersOf(fields),
      body: method === "PUT" ? text : fc.constant(undefined),
    });
  return fc.oneof(
    { arbitrary: post(oneOf("/v1/proposals"), proposal), weight: 5 },
    { arbitrary: post(oneOf("/v1/leases"), grant), weight: 2 },
    post(oneOf("/v1/joined"), object({ requests: list(multiplexed) })),
    post(oneOf("/v1/reads"), object({ keys: list(text) })),
    post(
      id.map((one) => `/v1/leases/${one}/renew`),
      fc.constant(undefined),
    ),
    write("PUT", { "if-none-match": maybe(tags), "epoxy-lease": maybe(id) }),
    write("DELETE", { "if-match": maybe(tags) }),
  );
}

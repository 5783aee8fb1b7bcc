/** The forms of requests that clients generated from /openapi.json send. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { fingerprintOf } from "../../proposals/idempotency/fingerprint.ts";
import { parseFirstWrite, parseProposal } from "../../server/routes/commands.ts";
import { servedDocument } from "../support/openapi.ts";
import { fakeApp } from "./fake-replica.ts";

const checkAndSet = (condition) => ({ kind: "checkAndSet", key: "a", newValue: "1", ...condition });
const txn = (condition) => ({ kind: "txn", checks: [{ key: "a", ...condition }], commands: [] });
const firstWrite = (condition) => parseFirstWrite({ key: "a", value: "1", ...condition });
const fingerprint = (command) => fingerprintOf(parseProposal({ commands: [command] }));
const PLACES = {
  "a checkAndSet": (condition) => fingerprint(checkAndSet(condition)),
  "a check": (condition) => fingerprint(txn(condition)),
  "a first write": firstWrite,
};
const unsetLists = { expectOneOf: null, expectNoneOf: null };

for (const [place, parse] of Object.entries(PLACES))
  describe(`the condition of ${place}`, () => {
    for (const [condition, same] of [
      [{ expectAbsent: true }, { expectOneOf: [null] }],
      [{ expectAbsent: false }, { expectNoneOf: [null] }],
      [{ ...unsetLists, expectVersion: 3 }, { expectVersion: 3 }],
      [{ ...unsetLists, expectOneOf: ["x"] }, { expectOneOf: ["x"] }],
    ])
      test(`${JSON.stringify(condition)} is the same request as ${JSON.stringify(same)}`, () =>
        assert.deepEqual(parse(condition), parse(same)));

    for (const [condition, message] of [
      [{ expectAbsent: true, expectVersion: 3 }, /must have exactly one of .*expectAbsent/],
      [{ expectAbsent: false, expectOneOf: [null] }, /must have exactly one of/],
      [{ expectAbsent: true, expectOneOf: [] }, /must have exactly one of/],
      [{ expectAbsent: "true" }, /expectAbsent must be true or false/],
      [{ expectAbsent: null }, /expectAbsent must be true or false/],
      [{ ...unsetLists, expectOneOf: [] }, /expectOneOf must be a list of 1 to/],
      [{ ...unsetLists, expectVersion: null }, /expectVersion must be an integer/],
      [{ expectOneOf: null }, /must have exactly one of/],
      [{ expectNoneOf: null }, /must have exactly one of/],
    ])
      test(`${JSON.stringify(condition)} is refused`, () =>
        assert.throws(() => parse(condition), { code: "badRequest", message }));
  });

test("a first write whose lists are both null has no condition", () =>
  assert.equal(firstWrite(unsetLists).expect, null));

test("a checkAndSet whose lists are both null is refused", () =>
  assert.throws(() => fingerprint(checkAndSet(unsetLists)), /must have exactly one of/));

describe("a PUT", async () => {
  const { paths } = await servedDocument();
  const [generated] = Object.keys(paths["/v1/kv/{key}"].put.requestBody.content);
  const java = "Java-http-client/17.0.15";
  const path = '"/data/value"';
  const put = async (t, type, agent, payload) => {
    const { app, replica } = fakeApp();
    t.after(() => app.close());
    const headers = { "content-type": type, "user-agent": agent };
    const response = await app.inject({ method: "PUT", url: "/v1/kv/a", headers, payload });
    return { response, stored: replica.state.get("a")?.value?.toString() };
  };

  test("is refused if Java's native library sends a file's path for its content", async (t) => {
    const { response, stored } = await put(t, generated, java, path);
    assert.deepEqual([response.statusCode, stored], [400, undefined]);
    assert.match(response.json().error.message, /path of a file.*POST \/v1\/proposals/);
  });

  for (const [sender, type, agent, value] of [
    ["a Java program without a generated client", "application/octet-stream", java, path],
    ["another generated client", generated, "OpenAPI-Generator/1/java", path],
    ["a generated Java client that sends the file's content", generated, java, "content"],
  ])
    test(`stores the value of ${sender}`, async (t) =>
      assert.equal((await put(t, type, agent, value)).stored, value));
});

describe("a plus sign in the path of a key", () => {
  const rust = "OpenAPI-Generator/1/rust";
  const send = async (t, method, url, agent) => {
    const { app, replica } = fakeApp();
    t.after(() => app.close());
    const response = await app.inject({ method, url, headers: { "user-agent": agent } });
    return { response, keys: [...replica.state.keys()] };
  };

  for (const method of ["GET", "PUT", "DELETE"])
    test(`is refused in a ${method} from generated Rust, which means a space`, async (t) => {
      const { response, keys } = await send(t, method, "/v1/kv/a+b", rust);
      assert.deepEqual([response.statusCode, keys], [400, []]);
      assert.match(response.json().error.message, /space in the key.*POST \/v1\/proposals/);
    });

  test("is part of the key if generated Rust escapes it", async (t) =>
    assert.deepEqual((await send(t, "PUT", "/v1/kv/a%2Bb", rust)).keys, ["a+b"]));

  test("is part of the key for other clients", async (t) =>
    assert.deepEqual((await send(t, "PUT", "/v1/kv/a+b", "curl/8.0")).keys, ["a+b"]));
});

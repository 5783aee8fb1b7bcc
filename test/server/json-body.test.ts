/**
 * Bodies that were files: what editors and shells save is read, or refused with its place and
 * cause.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import { fakeApp } from "./fake-replica.ts";

test("JSON with a byte-order mark is read; in another encoding, or with a syntax error, it is refused with the cause", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  const text = '{"keys": ["é"]}';
  const send = async (payload: Buffer | string, type = "application/json") => {
    const response = await app.inject({
      method: "POST",
      url: "/v1/reads",
      headers: { "content-type": type },
      payload,
    });
    return response.statusCode === 200
      ? response.json().entries[0].key
      : `${response.statusCode} ${response.json().error.message}`;
  };
  assert.equal(await send(Buffer.from(`\ufeff${text}`), "application/json; charset=utf-8"), "é");
  const refused = (why: string) => `400 the body must be JSON in UTF-8: ${why}`;
  const utf16 = Buffer.from(`\ufeff${text}`, "utf16le");
  for (const bytes of [utf16, Buffer.from(utf16).swap16()])
    assert.equal(await send(bytes), refused("it is UTF-16"));
  for (const bytes of [utf16.subarray(2), Buffer.from('{"keys": ["e"]}', "utf16le")])
    assert.match(await send(bytes), /^400 .*: line 1, column 2: it is not saved as UTF-8/);
  assert.match(
    await send(Buffer.from(text, "latin1")),
    /^400 .*: line 1, column 12: it is not saved as UTF-8/,
  );
  assert.match(
    await send('{\n  "keys": ["a"],\n}'),
    /^400 .*: line 3, column 1: property name expected/,
  );
  assert.match(await send('{"keys": ["a"], "__proto__": {}}'), /it has a field called "__proto__"/);
  assert.equal(
    await send(`{"keys": [${'"a",'.repeat(20_000)}]}`),
    "400 the body must be JSON in UTF-8",
    "a long one is not searched",
  );
  assert.deepEqual(replica.proposed, []);
});

test("a body with more brackets and commas than any request needs is refused", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  const send = (payload: string) =>
    app.inject({
      method: "POST",
      url: "/v1/proposals",
      headers: { "content-type": "application/json" },
      payload,
    });
  const { jsonPartsMax, expectationsMax, expectValuesMax, commandsMax } = fixedLimits;
  for (const part of ["[", '{"a":', '{"":[],"', '"",', "0,"]) {
    const { statusCode, body } = await send(`[${part.repeat(jsonPartsMax)}`);
    assert.match(`${statusCode} ${body}`, /^400 .*more than 65536 brackets and commas/, part);
  }

  const key = { base64: "aw==" };
  const most = {
    kind: "checkAndSet",
    key,
    expectOneOf: Array(expectValuesMax).fill(key),
    newValue: key,
  };
  const commands = Array.from({ length: commandsMax }, (_, i) =>
    i < expectationsMax / expectValuesMax ? most : { kind: "set", key, value: key },
  );
  for (const largest of [commands, [{ kind: "set", key: "k", value: '[{\\",'.repeat(100_000) }]]) {
    assert.equal((await send(JSON.stringify({ commands: largest }))).statusCode, 200);
    assert.equal(replica.proposed.length, 1);
    replica.proposed.length = 0;
  }
});

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { freeUrl, type Reply, runCli, type Seen, startStub } from "./api-stub.ts";

const proposal = (result: object, path = "fast"): Reply => ({
  status: 200,
  body: { instance: "1.7", path, results: [result] },
});
const error = (status: number, code: string, details: object = {}): Reply => ({
  status,
  body: { error: { code, message: `it is ${code}`, ...details } },
});

type Case = {
  name: string;
  args: string[];
  reply: Reply;
  code: number;
  stdout?: RegExp;
  stderr?: RegExp;
  sent?: Partial<Seen>;
  input?: string;
};
const cases: Case[] = [
  {
    name: "put writes the value's bytes",
    args: ["put", "a.b", "hällo"],
    reply: proposal({ ok: true, version: 3 }),
    code: 0,
    stdout: /^ok, version 3, instance 1\.7$/m,
    sent: {
      url: "/v1/proposals",
      body: '{"commands":[{"kind":"set","key":"a.b","value":"hällo"}]}',
    },
  },
  {
    name: "put - takes standard input",
    args: ["put", "k", "-"],
    input: "from stdin",
    reply: proposal({ ok: true, version: 1 }),
    code: 0,
    sent: { body: '{"commands":[{"kind":"set","key":"k","value":"from stdin"}]}' },
  },
  {
    name: "put of a key that no URL can carry goes by a proposal",
    args: ["put", "..", "v"],
    reply: proposal({ ok: true, version: 1 }),
    code: 0,
    sent: { url: "/v1/proposals" },
  },
  {
    name: "put --if-exists exits with 3 if the key is absent",
    args: ["put", "k", "v", "--if-exists"],
    reply: error(412, "preconditionFailed"),
    code: 3,
  },
  {
    name: "del --if-exists exits with 3 if the key is absent",
    args: ["del", "k", "--if-exists"],
    reply: error(412, "preconditionFailed"),
    code: 3,
  },
  {
    name: "put whose condition is not met exits with 3",
    args: ["put", "k", "v", "--if-absent"],
    reply: error(412, "preconditionFailed"),
    code: 3,
  },
  {
    name: "put --json prints the API's response",
    args: ["put", "k", "v", "--json"],
    reply: proposal({ ok: true, version: 3 }),
    code: 0,
    stdout: /^\{"version":3,"instance":"1\.7"\}\n$/,
  },
  {
    name: "put --json prints an error response unchanged",
    args: ["put", "k", "v", "--if-absent", "--json"],
    reply: {
      status: 412,
      body: { error: { code: "preconditionFailed", message: "no" }, current: "w", version: 2 },
    },
    code: 3,
    stdout:
      /^\{"error":\{"code":"preconditionFailed","message":"no"\},"current":"w","version":2\}\n$/,
  },
  {
    name: "get prints the value's bytes and nothing else",
    args: ["get", "k", "--read", "local"],
    reply: { status: 200, body: { key: "k", value: "hello", version: 1 } },
    code: 0,
    stdout: /^hello$/,
    sent: { url: "/v1/kv/k?read=local" },
  },
  {
    name: "get reports a 404 for an unknown path as a wrong address, not as an absent key",
    args: ["get", "k"],
    reply: {
      status: 404,
      body: {
        error: {
          code: "notFound",
          message: "there is nothing at this path; see /docs",
          path: "/v1/kv/k",
        },
      },
    },
    code: 1,
    stdout: /^$/,
    stderr:
      /^epoxy: http:\/\/127\.0\.0\.1:\d+: there is nothing at this path; see \/docs\nIs this the address for clients of a datacenter\?/,
  },
  {
    name: "get of an absent key exits with 3",
    args: ["get", "k"],
    reply: error(404, "notFound", { version: 0 }),
    code: 3,
    stdout: /^$/,
    stderr: /absent/,
  },
  {
    name: "get --json prints a binary value as base64",
    args: ["get", "k", "--json"],
    reply: { status: 200, body: { key: "k", value: { base64: "/w==" }, version: 1 } },
    code: 0,
    stdout: /"base64":"\/w=="/,
  },
  {
    name: "get --base64 sends a binary key",
    args: ["get", "--base64", "/wA="],
    reply: {
      status: 200,
      body: { entries: [{ key: { base64: "/wA=" }, value: null, version: 0 }] },
    },
    code: 3,
    stderr: /^base64:\/wA= is absent$/m,
    sent: { url: "/v1/reads", body: '{"keys":[{"base64":"/wA="}]}' },
  },
  {
    name: "get takes a key that begins with base64: literally, and suggests --base64",
    args: ["get", "base64:/wA="],
    reply: { status: 200, body: { entries: [{ key: "base64:/wA=", value: null, version: 0 }] } },
    code: 3,
    stderr:
      /^"base64:\/wA=" is absent. If you mean the key that epoxy list shows in this form, give it as --base64 \/wA=$/m,
    sent: { url: "/v1/reads", body: '{"keys":["base64:/wA="]}' },
  },
  {
    name: "cas that matches exits with 0",
    args: ["cas", "k", "--expect", "a", "--absent", "--value", "b"],
    reply: proposal({ ok: true, version: 2 }),
    code: 0,
    sent: {
      body: '{"commands":[{"kind":"checkAndSet","key":"k","expectOneOf":["a",null],"newValue":"b"}]}',
    },
  },
  {
    name: "cas that does not match exits with 3 and prints the current value",
    args: ["cas", "k", "--version", "4", "--value", "b"],
    reply: proposal({ ok: false, error: "expectedValueDoesNotMatch", current: "x", version: 5 }),
    code: 3,
    stderr: /"x", version 5/,
  },
  {
    name: "add takes a negative number",
    args: ["add", "k", "-5"],
    reply: proposal({ ok: true }),
    code: 0,
    sent: { body: '{"commands":[{"kind":"add","key":"k","delta":"-5"}]}' },
  },
  {
    name: "add with limits prints the sum",
    args: ["add", "k", "-5", "--min", "-7", "--max", "+9"],
    reply: proposal({ ok: true, value: "3", version: 4 }),
    code: 0,
    stdout: /^ok, sum 3, version 4, instance 1\.7, fast path\n$/,
    sent: { body: '{"commands":[{"kind":"add","key":"k","delta":"-5","min":"-7","max":"9"}]}' },
  },
  {
    name: "add past a limit exits with 3 and prints the current value",
    args: ["add", "k", "1", "--max", "5"],
    reply: proposal({ ok: false, error: "expectedValueDoesNotMatch", current: "5", version: 5 }),
    code: 3,
    stderr: /"5", version 5/,
  },
  {
    name: "add to a value that is not a counter exits with 1",
    args: ["add", "k", "5"],
    reply: proposal({ ok: false, error: "notACounter" }),
    code: 1,
  },
  {
    name: "txn - reads standard input",
    args: ["txn", "-"],
    input: '{"checks":[],"commands":[{"kind":"delete","key":"k"}]}',
    reply: proposal({ ok: true, results: [{ ok: true, version: 2 }] }),
    code: 0,
  },
  {
    name: "txn accepts a command in the API's form",
    args: ["txn", "-"],
    input: '{"kind":"txn","commands":[]}',
    reply: proposal({ ok: true, results: [] }),
    code: 0,
    sent: { body: '{"commands":[{"kind":"txn","checks":[],"commands":[]}]}' },
  },
  {
    name: "members set sends every field, so that the API refuses one that is not known",
    args: ["members", "set", "-"],
    input: '{"replicas":[],"expectedGenration":3}',
    reply: error(400, "badRequest"),
    code: 1,
    sent: { body: '{"replicas":[],"expectedGenration":3}' },
  },
  {
    name: "members set takes what members --json prints, as long as nothing else was changed",
    args: ["members", "set", "-"],
    input:
      '{"clusterId":"c","epoch":2,"replicas":[],"reconfiguration":{"generation":3,"phase":"settled"}}',
    reply: error(400, "badRequest"),
    code: 1,
    sent: { body: '{"replicas":[],"expectedGeneration":3}' },
  },
  {
    name: "txn whose check fails exits with 3 and names the check",
    args: ["txn", "-"],
    input:
      '{"checks":[{"key":"a","expectOneOf":["1"]},{"key":"b c","expectOneOf":["1"]}],"commands":[]}',
    reply: proposal({ ok: false, error: "checkFailed", failed: 1, current: null, version: 0 }),
    code: 3,
    stderr: /check 1 failed: the key "b c" is absent/,
  },
  {
    name: "list prints plain lines in a pipe",
    args: ["list", "a b"],
    reply: {
      status: 200,
      body: { entries: [{ key: "a b1", value: "x", version: 2 }], cursor: null },
    },
    code: 0,
    stdout: /^a b1\t2\tx\n$/,
    sent: { url: "/v1/kv?prefix=a%20b&limit=1000&read=linearizable" },
  },
  {
    name: "a write without a quorum exits with 4 and says that nothing was written",
    args: ["put", "k", "v", "--timeout", "1"],
    reply: error(503, "noQuorum"),
    code: 4,
    stderr: /it is noQuorum\nNothing was written/,
  },
  {
    name: "a read without a quorum exits with 4 and suggests epoxy status",
    args: ["--timeout", "1", "get", "k"],
    reply: error(503, "noQuorum"),
    code: 4,
    stderr: /it is noQuorum\n.* add --read local\. `epoxy status` shows/,
  },
  {
    name: "the coordinator's datacenter is unreachable: the error names the remedy",
    args: ["members", "remove", "1"],
    reply: error(503, "coordinatorUnreachable"),
    code: 4,
    stderr: /epoxy --api URL members takeover/,
  },
  {
    name: "an unknown outcome exits with 5 and names the instance",
    args: ["put", "k", "v"],
    reply: error(504, "outcomeUnknown", { instance: "1.9" }),
    code: 5,
    stderr: /epoxy instance 1\.9/,
  },
  {
    name: "a connection reset during a write exits with 5",
    args: ["put", "k", "v"],
    reply: "reset",
    code: 5,
  },
  {
    name: "a connection reset during a read exits with 4",
    args: ["get", "k"],
    reply: "reset",
    code: 4,
  },
  {
    name: "a bad request exits with 1, and --json prints the error",
    args: ["get", "k", "--json"],
    reply: error(400, "badRequest"),
    code: 1,
    stdout: /^\{"error":\{"code":"badRequest"/,
  },
  {
    name: "options may precede the command",
    args: ["--json", "get", "k"],
    reply: error(404, "notFound", { version: 0 }),
    code: 3,
    stdout: /notFound/,
  },
  {
    name: "members add sends the new datacenter's addresses",
    args: [
      "members",
      "add",
      "dc-4",
      "--peer-url",
      "http://p:1",
      "--api-url",
      "http://a:1",
      "--learner",
    ],
    reply: { status: 202, body: { generation: 3 } },
    code: 0,
    sent: {
      method: "POST",
      url: "/v1/cluster/replicas",
      body: '{"name":"dc-4","peerUrl":"http://p:1","apiUrl":"http://a:1","voter":false}',
    },
  },
];

describe("commands", () => {
  for (const { name, args, reply, code, stdout, stderr, sent, input } of cases) {
    test(name, async (t) => {
      const stub = await startStub(() => reply);
      t.after(() => stub.close());
      const ran = await runCli(args, {
        env: { EPOXY_API: stub.url },
        ...(input === undefined ? {} : { input }),
      });
      assert.equal(ran.code, code, ran.stderr);
      if (stdout !== undefined) assert.match(ran.stdout, stdout);
      if (stderr !== undefined) assert.match(ran.stderr, stderr);
      // A cas first reads the key, to see whether it has a TTL.
      for (const [field, value] of Object.entries(sent ?? {}))
        assert.equal(stub.seen.at(args[0] === "cas" ? -1 : 0)?.[field as keyof Seen], value);
    });
  }
});

test("txn rejects a misspelt checks field, which would make the write unconditional", async (t) => {
  const stub = await startStub(() => proposal({ ok: true, results: [] }));
  t.after(() => stub.close());
  const input =
    '{"check":[{"key":"cond","expectOneOf":["something else"]}],"commands":[{"kind":"set","key":"k","value":"v"}]}';
  const ran = await runCli(["txn", "-"], { env: { EPOXY_API: stub.url }, input });
  assert.equal(ran.code, 2, ran.stderr);
  assert.match(
    ran.stderr,
    /a field that is not known: "check" \(did you mean checks\?\); known: checks, commands, kind$/m,
  );
  assert.deepEqual(stub.seen, []);
});

describe("usage", () => {
  const wrong: [string, string[], RegExp?][] = [
    ["a mistyped command", ["gte"], /Did you mean get\?[\s\S]*\(epoxy --help explains\)/],
    [
      "a mistyped subcommand",
      ["lab", "thrify"],
      /Did you mean thrifty\?[\s\S]*\(epoxy lab --help explains\)/,
    ],
    [
      "a mistyped option",
      ["get", "k", "--raed", "local"],
      /Did you mean --read\?[\s\S]*\(epoxy get --help explains\)/,
    ],
    ["a missing argument", ["put", "k"]],
    [
      "an unknown option before the command under a lock",
      ["lock", "k", "-la", "ls"],
      /unknown option '-la'[\s\S]*epoxy lock --help/,
    ],
    ["an empty key", ["put", "", "v"], /a key has at least one byte/],
    ["an unknown read mode", ["get", "k", "--read", "stale"]],
    ["a cas that expects nothing", ["cas", "k", "--value", "v"]],
    ["a cas that writes nothing", ["cas", "k", "--absent"]],
    ["an invalid number", ["add", "k", "many"]],
    ["a key that is not valid base64", ["del", "--base64", "/wA"], /"\/wA" is not base64/],
    [
      "an invalid version",
      ["del", "k", "--if-version", "x"],
      /must be a whole number of at least 0, not "x"/,
    ],
    [
      "a token file that is not there",
      ["get", "k", "--token-file", "/none"],
      /^epoxy: the token file \/none cannot be read: no such file or directory$/m,
    ],
    ["an address that is not HTTP", ["--api", "ftp://x", "get", "k"]],
    ["an invalid instance name", ["instance", "seven"]],
    ["an instance in slot 0", ["instance", "1.0"]],
    ["a transaction that is not JSON", ["txn", "-"]],
    ["more datacenters than the protocol has", ["dev", "--datacenters", "10"]],
    ["a list of fewer regions than datacenters", ["dev", "--wan", "CA,VA"]],
    ["an unknown region", ["dev", "--wan", "CA,VA,XX"]],
    ["a base port that leaves too few ports above it", ["dev", "--port", "65500"]],
  ];
  for (const [name, args, says = /./] of wrong) {
    test(`${name} exits with 2`, async () => {
      const ran = await runCli(args);
      assert.equal(ran.code, 2, ran.stderr);
      assert.match(ran.stderr, says);
      assert.doesNotMatch(ran.stderr, / at .*\.[jt]s:\d+/);
    });
  }

  test("help exits with 0 and has examples", async () => {
    const ran = await runCli(["cas", "--help"]);
    assert.equal(ran.code, 0);
    assert.match(ran.stdout, /Examples:[\s\S]*epoxy cas/);
    assert.ok(
      ran.stdout.indexOf("--expect") < ran.stdout.indexOf("--api"),
      "its own options come first",
    );
  });

  test("an unreachable server is exit code 4", async () => {
    const ran = await runCli(["get", "k", "--api", await freeUrl()]);
    assert.equal(ran.code, 4);
    assert.match(ran.stderr, /cannot reach/);
  });

  test("the second address is used when the first is unreachable", async (t) => {
    const stub = await startStub(() => ({
      status: 200,
      body: { key: "k", value: "v", version: 1 },
    }));
    t.after(() => stub.close());
    const ran = await runCli(["get", "k", "--api", await freeUrl(), "--api", stub.url]);
    assert.equal(ran.stdout, "v");
  });
});

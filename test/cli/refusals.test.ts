/** How `get` and `backup` handle a refusal, and `restore` an environment that names no store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Reply, runCli, startStub } from "./api-stub.ts";

const error = (status: number, code: string, details: object = {}): Reply => ({
  status,
  body: { error: { code, message: `it is ${code}`, ...details } },
});

const cases: {
  name: string;
  args: string[];
  reply: Reply;
  code: number;
  stdout: RegExp;
  stderr: RegExp;
}[] = [
  {
    name: "get --json of an absent key prints the API's error",
    args: ["get", "k", "--json"],
    reply: error(404, "notFound", { version: 7 }),
    code: 3,
    stdout: /^\{"error":\{"code":"notFound","message":"there is no such key","version":7\}\}\n$/,
    stderr: /^$/,
  },
  {
    name: "get --json of an absent key that no URL can carry prints the same error",
    args: ["get", "..", "--json"],
    reply: { status: 200, body: { entries: [{ key: "..", value: null, version: 7 }] } },
    code: 3,
    stdout: /^\{"error":\{"code":"notFound","message":"there is no such key","version":7\}\}\n$/,
    stderr: /^$/,
  },
  {
    name: "backup of a datacenter that is not ready exits with 4",
    args: ["backup", "/none/file", "--json"],
    reply: error(503, "notReady"),
    code: 4,
    stdout: /^\{"error":\{"code":"notReady","message":"it is notReady"\}\}\n$/,
    stderr: /responded with 503: it is notReady/,
  },
  {
    name: "backup without a token exits with 1 and asks for one",
    args: ["backup", "/none/file"],
    reply: error(401, "unauthenticated"),
    code: 1,
    stdout: /^$/,
    stderr: /responded with 401: it is unauthenticated\nGive a token/,
  },
  {
    name: "an invalid header is not reported as an unreachable datacenter",
    args: ["put", "k", "v", "--idempotency-key", "\u043a\u043b\u044e\u0447"],
    reply: error(500, "internal"),
    code: 1,
    stdout: /^$/,
    stderr: /cannot send this request/,
  },
];
for (const { name, args, reply, code, stdout, stderr } of cases) {
  test(name, async (t) => {
    const stub = await startStub(() => reply);
    t.after(() => stub.close());
    const ran = await runCli(args, { env: { EPOXY_API: stub.url } });
    assert.equal(ran.code, code, ran.stderr);
    assert.match(ran.stdout, stdout);
    assert.match(ran.stderr, stderr);
  });
}

test("restore looks for its store where a server does", async () => {
  const none = { EPOXY_STORE: "", EPOXY_REDIS: "", REDIS_URL: "" };
  const ran = await runCli(["restore", "/none/file"], { env: none });
  assert.equal(ran.code, 2, ran.stderr);
  assert.match(ran.stderr, /EPOXY_REDIS/);
  for (const name of ["EPOXY_STORE", "EPOXY_REDIS", "REDIS_URL"])
    assert.match(
      (await runCli(["restore", "/none/file"], { env: { ...none, [name]: "redis://127.0.0.1:1" } }))
        .stderr,
      /\/none\/file: /,
    );
});

/**
 * One secret or token is the same in every datacenter, whatever line end or quotes its tools left
 * around it there.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import fastify from "fastify";
import { addGuards } from "../../server/access/guards.ts";
import { live } from "../../server/access/live.ts";
import {
  checkPeerBody,
  checkPeerHeaders,
  signPeerRequest,
} from "../../server/access/peer-signatures.ts";
import { Secret } from "../../server/access/secret.ts";
import { requireToken, type Scope } from "../../server/access/tokens.ts";

const text = "0123456789abcdef0123456789abcdef";

describe("a peer's signature", () => {
  const body = Buffer.from("body");
  const fits = (signer: string, ...known: string[]) => {
    const sender = { from: 1, to: 2, clusterId: "c" } as Parameters<
      typeof signPeerRequest
    >[0]["sender"];
    const headers = signPeerRequest({
      secrets: [new Secret(signer)],
      path: "/",
      sender,
      wallMs: 1,
      body,
    });
    const secrets = known.map((each) => new Secret(each));
    checkPeerHeaders(secrets, { path: "/", headers, wallMs: 1 });
    checkPeerBody(secrets, { headers, body });
  };
  const spellings = [
    text,
    `${text}\n`,
    `${text}\r`,
    `${text}\r\n`,
    `"${text}"`,
    `'${text}'`,
    `"${text}"\r`,
  ];

  test("matches between any two spellings of the secret", () => {
    for (const signer of spellings)
      for (const known of spellings) fits(signer, text.toUpperCase(), known);
  });
  test("matches no other secret, nor an empty one where nothing but quotes and line ends was given", () => {
    assert.throws(() => fits(text.toUpperCase(), text), /the peers' secrets differ/);
    assert.throws(() => fits("", "\n".repeat(40)), /the peers' secrets differ/);
  });
});

test("a token matches with and without quotes, and its own scope comes first", async (t) => {
  const app = fastify();
  t.after(() => app.close());
  const tokens = { read: `"${text}"`, write: text, admin: "a".repeat(4_096) };
  const known = Object.entries(tokens).map(([scope, token]) => ({
    scope: scope as Scope,
    token: new Secret(token),
  }));
  addGuards(app, [requireToken(app, live(known))]);
  for (const scope of ["read", "write", "admin"] as const)
    app.get(`/${scope}`, { config: { scope } }, () => "ok");
  const statuses = async (token: string) => {
    const responses = ["read", "write", "admin"].map((url) =>
      app.inject({ url: `/${url}`, headers: { authorization: `Bearer ${token}` } }),
    );
    return (await Promise.all(responses)).map(({ statusCode }) => statusCode);
  };
  assert.deepEqual(await statuses(text), [200, 200, 403]);
  assert.deepEqual(await statuses(`"${text}"`), [200, 403, 403]);
  assert.deepEqual(await statuses(`'${text}'`), [200, 200, 403]);
  assert.deepEqual(await statuses(tokens.admin), [200, 200, 200]);
  assert.deepEqual(await statuses("b".repeat(32)), [401, 401, 401]);
});

/** Which JSON queries of a server of 0.7.0 the peer port accepts, and which it refuses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { signPeerRequest } from "../../server/access/peer-signatures.ts";
import { Secret } from "../../server/access/secret.ts";
import { peerSecret, servedCluster } from "../support/served-cluster.ts";

const QUERY_PATH = "/epoxy/question";

test("queries are signed, for this datacenter, and from one that is a member", async (t) => {
  const { cluster, places } = await servedCluster(t);
  const right = cluster.replica(2).header(cluster.replica(1).report().self ?? 0);
  const own = { path: "/console/own", secret: peerSecret as Secret | null, sender: {}, signed: {} };
  const send = async (change: Partial<typeof own> & { readonly body?: string } = {}) => {
    const { path, secret, sender, signed } = { ...own, ...change };
    const body = Buffer.from(
      change.body ?? JSON.stringify({ sender: { ...right, ...sender }, path }),
    );
    const secrets = secret === null ? [] : [secret];
    const headers = signPeerRequest({
      secrets,
      path: QUERY_PATH,
      sender: { ...right, ...sender, ...signed },
      wallMs: Date.now(),
      body,
    });
    const response = await fetch(`${places[0].peerUrl}${QUERY_PATH}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body,
    });
    const { error, id } = (await response.json()) as { id?: number; error?: { message: string } };
    return `${response.status} ${error?.message ?? id}`;
  };
  assert.equal(await send(), "200 1");
  assert.match(await send({ secret: null }), /^401 peers must sign their requests/);
  assert.match(
    await send({ secret: new Secret("x".repeat(32)) }),
    /^401 epoxy-signature does not fit/,
  );
  assert.match(
    await send({ signed: { from: 3 } }),
    /^403 sender, receiver or cluster inside the message are not the signed ones/,
  );
  assert.match(await send({ sender: { to: 2 } }), /^403 this is replica 1, not 2/);
  assert.match(await send({ sender: { from: 9 } }), /^403 replica 1 does not know replica 9/);
  assert.match(await send({ sender: { incarnation: "other" } }), /^403 replica 2 has another disk/);
  assert.match(
    await send({ sender: { clusterId: "other" } }),
    /^403 this is cluster \w+, not other/,
  );
  assert.match(await send({ path: "/v1/backup" }), /^404 this build serves no query/);
  assert.match(await send({ path: "/v1/instances/1.0" }), /^404 this build serves no query/);
  assert.match(
    await send({ path: "/v1/instances/1.999" }),
    /^404 this replica's log has no such instance/,
  );
  for (const body of ["", "null", "7", "{", '{"path":"/console/own"}'])
    assert.match(await send({ body }), /^400 a query is/, body);
  assert.match(await send({ path: "x".repeat(40_000) }), /^413 /);
});

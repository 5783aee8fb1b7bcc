import assert from "node:assert/strict";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { checkCandidate } from "../../server/routes/members/candidate-check.ts";
import { apiAt, bodyOf } from "../support/api.ts";
import { servedCluster } from "../support/served-cluster.ts";

const failuresOf = ({ checks }) => checks.flatMap(({ problem }) => problem ?? []).join("\n");

test("each obstacle to a join fails its own check", () => {
  const ready = {
    name: "osaka",
    cluster: "default",
    apiUrl: "http://osaka:7110",
    state: "empty",
    format: 2,
    hasWorker: true,
    problems: [],
  };
  for (const [change, expected] of [
    [{}, /^$/],
    [{ format: 3 }, /^$/],
    [{ format: 1 }, /^osaka supports format 1, but the cluster has format 2.*$/],
    [{ name: "lima" }, /^.*has the name lima.*$/],
    [{ cluster: "other" }, /^.*has the cluster name other.*$/],
    [{ state: "removed" }, /^.*holds a removed replica.*$/],
    [{ state: "restored" }, /^.*holds a restored backup.*$/],
    [{ hasWorker: false }, /^osaka has no worker.*$/],
    [{ problems: ["Redis is loading"] }, /^osaka is not ready: Redis is loading$/],
  ] as const) {
    const listed = { name: "osaka", peerUrl: "http://osaka:7111" };
    assert.match(
      failuresOf(
        checkCandidate(listed, { ...ready, ...change }, { cluster: "default", format: 2 }),
      ),
      expected,
    );
  }
});

test("the check needs the scope admin, a header that a link cannot send, and a valid address", async (t) => {
  const tokens = ["admin", "write"].map((scope) => ({
    scope,
    token: new Secret(`the-token-for-${scope}`),
  }));
  const { places } = await servedCluster(t, { tokens });
  const check = (
    scope: string,
    peerUrl: string,
    headers: object = { "epoxy-timeout-ms": "60000" },
  ) =>
    apiAt(places[0].apiUrl).request(
      "GET",
      `/console/candidate?name=dc-1&peerUrl=${encodeURIComponent(peerUrl)}`,
      {
        headers: { authorization: `Bearer the-token-for-${scope}`, ...headers },
      },
    );
  const { peerUrl } = places[1];
  assert.equal((await check("write", peerUrl)).status, 403);
  assert.equal((await check("admin", peerUrl, {})).status, 403);
  for (const invalid of ["", peerUrl.replace("http", "ftp"), `${peerUrl}?x`, `${peerUrl}/\x1b`])
    assert.equal((await check("admin", invalid)).status, 400, invalid);
  assert.match(
    failuresOf(bodyOf(await check("admin", peerUrl), 200)),
    /holds replica 2 of the cluster/,
  );
});

/** One log line says that a peer is unreachable and why, and one that it is reachable again. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { header, pair, two } from "../server/peer-pair.ts";
import { freePort } from "../support/ports.ts";
import { standaloneContext } from "../support/standalone-context.ts";

/**
 * Replica 1, which knows replica 2, with the connections of a real server. `after` moves its time,
 * then it sends a sync to replica 2.
 */
async function replicaOne(t: TestContext) {
  const lines: string[] = [];
  const logLine = (_: object, line: string) => void lines.push(line);
  const peer = { isSuspended: false };
  const { peers, url } = await pair(t, {
    handle: async ({ requests }) => ({
      header: { from: two, incarnation: "", epoch: 1 as never, status: "active", counter: 1 },
      replies: requests.map(() =>
        peer.isSuspended
          ? { kind: "refused", code: "notReady", message: "its Redis forgets" }
          : { kind: "ok" },
      ),
    }),
  });
  const { ctx, parts, at } = standaloneContext({
    peers,
    log: { debug() {}, info: logLine, warn: logLine, error: logLine },
  });
  ctx.identity.replica = {
    clusterId: header(0).clusterId,
    self: 1 as ReplicaId,
    epoch: 1,
    incarnation: "",
    frozen: false,
  } as never;
  ctx.identity.members = {
    members: [{ id: two, peerUrl: url, incarnation: null }],
    removed: [],
  } as never;
  // A round of heartbeats waits only for voters.
  ctx.identity.chain = [{ epoch: 1, voters: [1, two], members: ctx.identity.members }] as never;
  const after = async (ms: number) => {
    at.ms += ms;
    await parts.syncer.runRound();
  };
  const moveTo = (address: string) => peers.setAddresses(new Map([[two, address]]));
  return { lines, after, moveTo, url, peer };
}

async function withBadCertificate(t: TestContext): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-tls-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const key = join(folder, "key.pem");
  const cert = join(folder, "cert.pem");
  const kind = [
    "-newkey",
    "ec",
    "-pkeyopt",
    "ec_paramgen_curve:prime256v1",
    "-nodes",
    "-subj",
    "/CN=epoxy",
  ];
  execFileSync("openssl", ["req", "-x509", ...kind, "-keyout", key, "-out", cert], {
    stdio: "ignore",
  });
  const server: Server = createServer({ key: readFileSync(key), cert: readFileSync(cert) });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const causes: readonly {
  readonly name: string;
  readonly address: (t: TestContext) => Promise<string>;
  readonly says: RegExp;
}[] = [
  {
    name: "the log says that a peer refuses connections",
    address: async () => `http://127.0.0.1:${await freePort()}`,
    says: /connection refused: nothing/,
  },
  {
    name: "the log says that a peer's certificate is not trusted",
    address: withBadCertificate,
    says: /CA of its certificate is not trusted here/,
  },
];
for (const { name, address, says } of causes)
  test(name, async (t) => {
    const { lines, after, moveTo, url } = await replicaOne(t);
    await after(0);
    moveTo(await address(t));
    await after(defaultLimits.syncEveryMs);
    assert.deepEqual(lines, [], "one missing response is not logged");
    for (let i = 0; i < 5; i++) await after(defaultLimits.suspectMs);
    assert.equal(lines.length, 1, lines.join("\n"));
    assert.match(lines[0] ?? "", /^replica 2 is not heard: /);
    assert.match(lines[0] ?? "", says);
    moveTo(url);
    for (let i = 0; i < 3; i++) await after(defaultLimits.syncEveryMs);
    assert.deepEqual(lines.slice(1), ["replica 2 is heard again"]);
  });

test("a peer that refuses requests counts as unreachable too", async (t) => {
  const { lines, after, peer } = await replicaOne(t);
  await after(0);
  peer.isSuspended = true;
  for (let i = 0; i < 5; i++) await after(defaultLimits.suspectMs);
  peer.isSuspended = false;
  await after(defaultLimits.syncEveryMs);
  assert.deepEqual(lines, [
    "replica 2 is not heard: it refuses requests: its Redis forgets",
    "replica 2 is heard again",
  ]);
});

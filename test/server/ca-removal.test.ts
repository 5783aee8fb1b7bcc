/** Removing a CA closes the connections that it authenticated, and no others. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect } from "node:net";
import { type TestContext, test } from "node:test";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { createCa, type Issued, issue } from "../../cli/secrets/x509.ts";
import type { Tls } from "../../server/access/certificates.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { intermediateCa, loopback } from "../support/certificates.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { fakeDeps } from "./fake-replica.ts";
import { health, pair, postsDuring, small, two, untilStreamed } from "./peer-pair.ts";

const oldCa = await createCa("old");
const newCa = await createCa("new");
const bothCas = oldCa.cert + newCa.cert;
const ofOld = await issue(oldCa, loopback);
const ofNew = await issue(newCa, loopback);
const tlsOf = ({ cert, key }: Issued, ca: string): Tls => ({ cert, key: new Secret(key), ca });
const options = { timeoutMs: 60_000 };

async function serve(t: TestContext) {
  useSteadyTimeouts(t);
  const tls = live<Tls | null>(tlsOf(ofNew, bothCas));
  const app = buildApp(fakeDeps(), tls);
  t.after(() => {
    app.server.closeAllConnections();
    return app.close();
  });
  await app.listen({ host: "127.0.0.1", port: 0 });
  const address = { host: "127.0.0.1", port: (app.server.address() as AddressInfo).port };
  const open = (given: object) =>
    connectTls({ ...address, ca: newCa.cert, ...given }).on("error", () => {});
  return { tls, app, address, open };
}

/** Sends a request without a response body on this very connection. */
function statusOn(socket: TLSSocket): Promise<string> {
  if (socket.destroyed) return Promise.resolve("closed");
  socket.write("HEAD /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n");
  return new Promise((resolve) =>
    socket
      .once("data", (bytes) => resolve(String(bytes).slice(9, 12)))
      .once("close", () => resolve("closed")),
  );
}

test("the API closes the keep-alive connections of a removed CA's clients", async (t) => {
  const { tls, open } = await serve(t);
  const chains = await Promise.all(
    [oldCa, newCa].map(async (root) => {
      const issuing = await intermediateCa(root, `${root.name} issuing`);
      const { cert, key } = await issue(issuing, loopback);
      return { cert: cert + issuing.cert, key };
    }),
  );
  const sockets = [ofOld, chains[0], ofNew, chains[1]].map(open);
  const statuses = () => Promise.all(sockets.map(statusOn));
  assert.deepEqual(await statuses(), ["200", "200", "200", "200"]);
  tls.set(tlsOf(await issue(newCa, loopback), bothCas + (await createCa("third")).cert));
  assert.deepEqual(await statuses(), ["200", "200", "200", "200"]);
  tls.set(tlsOf(ofNew, newCa.cert));
  assert.deepEqual(await statuses(), ["closed", "closed", "200", "200"]);
});

test("a handshake that began before the removal does not outlast it", async (t) => {
  const { tls, app, address, open } = await serve(t);
  const socket = connect(address);
  await Promise.all([once(app.server, "connection"), once(socket, "connect")]);
  tls.set(tlsOf(ofNew, newCa.cert));
  assert.match(await statusOn(open({ ...ofOld, socket })), /^(closed|401)$/);
});

for (const side of ["receiver", "sender"] as const)
  for (const [name, theirs] of Object.entries({ removed: ofOld, remaining: ofNew }))
    test(`the ${side} of peer messages ${name === "removed" ? "closes" : "keeps"} its connections with a peer of the ${name} CA`, async (t) => {
      const own = live<Tls | null>(tlsOf(ofNew, bothCas));
      const other = live<Tls | null>(tlsOf(theirs, bothCas));
      const [receiver, sender] = side === "receiver" ? [own, other] : [other, own];
      const both = await pair(t, { tls: receiver, peers: { connect: createConnectPeer(sender) } });
      await untilStreamed(both);
      own.set(tlsOf(ofNew, newCa.cert));
      if (name === "remaining")
        return assert.equal(
          await postsDuring(both, () => both.peers.request(two, small, options)),
          0,
        );
      const received = both.envelopes.length;
      for (const request of [small, health, small, health])
        await assert.rejects(both.peers.request(two, request, options));
      assert.equal(both.envelopes.length, received);
    });

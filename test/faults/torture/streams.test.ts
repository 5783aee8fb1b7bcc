/** The relay of the campaign, with the streams of real servers on its links. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { PeerRequest } from "../../../protocol/messages.ts";
import type { Epoch, ReplicaId } from "../../../protocol/types.ts";
import { encodeRequest, LATEST_VERSION } from "../../../protocol/wire/versioned.ts";
import { createRng } from "../../../sim/random.ts";
import { header, pair, two } from "../../server/peer-pair.ts";
import { freePort } from "../../support/ports.ts";
import { eventually } from "../../support/wait.ts";
import { createLinks } from "./proxy.ts";

const small: PeerRequest = { kind: "freeze", epoch: 1 as Epoch };

test("streams pass through, close on a partition, and fall back to single messages under other faults", async (t) => {
  const { app, peers, port } = await pair(t);
  const links = createLinks();
  t.after(() => links.close());
  const relay = await freePort();
  await links.open(2, relay, port);
  peers.setAddresses(new Map([[two, `http://127.0.0.1:${relay}`]]));
  let posts = 0;
  app.server.on("request", () => void posts++);
  /** Whether a message arrives, and as what. */
  const send = async () => {
    const before = posts;
    const arrives = await peers.request(two, small, { timeoutMs: 200 }).then(
      () => true,
      () => false,
    );
    return arrives ? (posts > before ? "posted" : "streamed") : "lost";
  };
  const until = (what: string) =>
    eventually(`a message is ${what}`, 10_000, async () => (await send()) === what);
  await until("streamed");
  const observed: PeerRequest[] = [];
  links.observe((request) => observed.push(request));
  await until("streamed");
  assert.deepEqual(observed[0], small);
  for (const how of ["silent", "refused"] as const) {
    links.partition(1, 2, how);
    for (let i = 0; i < 5; i++) assert.equal(await send(), "lost", how);
    links.heal();
    await until("streamed");
  }
  // Replica 1 turns out to be at datacenter 3, as after a rejoin.
  const third = await freePort();
  await links.open(3, third, port);
  await fetch(`http://127.0.0.1:${third}/v${LATEST_VERSION}/epoxy/message`, {
    method: "POST",
    body: encodeRequest(LATEST_VERSION, { header: header(1 as ReplicaId), requests: [small] }),
  });
  links.partition(1, 2, "refused");
  await until("streamed");
  links.partition(3, 2);
  for (let i = 0; i < 5; i++) assert.equal(await send(), "lost");
  links.heal();
  links.set(3, 2, { delayMs: [1, 2] }, createRng("weather"));
  await until("posted");
  for (let i = 0; i < 5; i++) assert.equal(await send(), "posted");
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { describe, test } from "node:test";
import { PeerRefused } from "../../proposals/ports.ts";
import { UNKNOWN_PATH } from "../../server/peers/paths.ts";
import { apiAddressProblemOf } from "../../server/routes/members/api-address.ts";
import { queryMismatch } from "../../server/routes/members/candidate.ts";
import { freePort } from "../support/ports.ts";

const peerUrl = "http://127.0.0.1:7111";
const problemOf = (apiUrl: string, setting: string) =>
  apiAddressProblemOf({ name: "osaka", peerUrl, apiUrl }, { apiUrl: setting });
const closed = async () => `http://127.0.0.1:${await freePort()}`;
async function listening(t): Promise<string> {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

describe("an API address is refused", () => {
  test("if it is the peer address", async (t) => {
    assert.match(await problemOf(peerUrl, await listening(t)), /is the peer address/);
  });
  test("with a mistyped port", async (t) => {
    assert.match(await problemOf(await closed(), await listening(t)), /refuses connections/);
  });
  test("with the wrong scheme", async (t) => {
    const own = await listening(t);
    assert.match(await problemOf(own.replace("http", "https"), own), /another scheme or path/);
  });
  test("with a path that the setting lacks", async (t) => {
    const own = await listening(t);
    assert.match(await problemOf(`${own}/v1`, own), /another scheme or path/);
  });
});

describe("an API address is accepted", () => {
  test("if the settings have it, although it cannot be reached", async () => {
    const own = await closed();
    assert.equal(await problemOf(`${own}/`, own), null);
  });
  test("on another host, as that of a load balancer", async (t) => {
    assert.equal(await problemOf("https://balancer.invalid", await listening(t)), null);
  });
  test("if a proxy on the same host listens there", async (t) => {
    assert.equal(await problemOf(await listening(t), await listening(t)), null);
  });
  test("if the address of the settings cannot be reached either", async () => {
    assert.equal(await problemOf(await closed(), await closed()), null);
  });
  test("if a proxy does not forward the query for the settings", async () => {
    const candidateAt = () => Promise.reject(new PeerRefused(404, UNKNOWN_PATH, "not found"));
    const member = { name: "osaka", peerUrl, apiUrl: peerUrl };
    assert.equal(await queryMismatch({ candidateAt }, member, "default"), null);
  });
});

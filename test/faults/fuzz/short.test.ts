/**
 * Sends hundreds of forged and fuzzed messages to the peer port of a real replica.
 * `npm run faults -- fuzz` does so against processes.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Contradiction } from "../../../protocol/assert.ts";
import { EpoxyError } from "../../../protocol/errors.ts";
import type { RequestHeader } from "../../../protocol/messages.ts";
import type { ReplicaId } from "../../../protocol/types.ts";
import { decodeReply } from "../../../protocol/wire/versioned.ts";
import { live } from "../../../server/access/live.ts";
import { Secret } from "../../../server/access/secret.ts";
import { systemClock, systemRandom } from "../../../server/clock.ts";
import { buildPeerApp } from "../../../server/peers/port.ts";
import { noMeter, silentLog } from "../../server/fake-replica.ts";
import { randomOf } from "../../support/mutations.ts";
import { seed } from "../../support/seed.ts";
import { createMemoryCluster } from "../../support/steady-cluster.ts";
import type { MemoryCluster } from "../../support/virtual-cluster.ts";
import { forged, forgeries, type Message, path, signed, wholeMessages } from "./messages.ts";

const secret = new Secret("the secret of the cluster that is fuzzed");
const each = 100;
const fuzzed = 500;

describe(`forged and fuzzed messages: SEED=${seed}`, () => {
  const random = randomOf(seed);
  let cluster: MemoryCluster;
  let whole: Uint8Array[];
  let header: RequestHeader;
  let app: ReturnType<typeof buildPeerApp>;
  let handled = 0;
  const receiver = () => cluster.process(1);
  before(async () => {
    cluster = await createMemoryCluster({ datacenters: 3 });
    await cluster.form(3);
    header = cluster.replica(2).header(1 as ReplicaId);
    whole = wholeMessages(header, seed);
    app = buildPeerApp({
      replica: {
        isBackingOff: () => false,
        handle(envelope) {
          handled++;
          return receiver().replica.handle(envelope);
        },
      },
      handleQuery: () => Promise.reject(new EpoxyError("notReady", "this test has no server")),
      clock: systemClock,
      random: systemRandom,
      log: silentLog,
      meter: noMeter,
      secrets: live([secret]),
      wan: null,
      requestTimeoutMs: 5_000,
    });
    await app.ready();
  });
  after(async () => {
    await app.close();
    // A fuzzed commit may contradict a decision. It is then rejected and logged.
    for (const datacenter of [1, 2, 3]) {
      const { fatal } = cluster.process(datacenter);
      fatal.push(...fatal.splice(0).filter((error) => !(error instanceof Contradiction)));
    }
    await cluster.stop();
  });

  const any = () => whole[random(whole.length)] as Uint8Array;
  const send = ({ headers, body }: Message) =>
    app.inject({
      method: "POST",
      url: path,
      headers: { ...headers, "content-length": `${body.length}` },
      payload: Buffer.from(body),
    });

  for (const how of forgeries) {
    test(`${each} messages, ${how}: refused`, async () => {
      for (let i = 0; i < each; i++) {
        const { statusCode, body } = await send(forged(how, header, secret, any(), random));
        assert.ok([400, 401, 403, 413].includes(statusCode), `SEED=${seed}: ${statusCode} ${body}`);
      }
      assert.equal(handled, 0);
    });
  }

  test(`${fuzzed} correctly signed fuzzed messages get a typed error or a reply, and break no invariant`, async () => {
    for (let i = 0; i < fuzzed; i++) {
      const message = signed(header, secret, any(), random);
      const response = await Promise.race([send(message), sleep(20_000, null, { ref: false })]);
      const hex = Buffer.from(message.body).toString("hex");
      assert.ok(response !== null, `SEED=${seed}: no response to ${hex}`);
      assert.ok(
        [200, 400, 403, 413, 503].includes(response.statusCode),
        `SEED=${seed}: ${response.statusCode} ${response.body} to ${hex}`,
      );
      if (response.statusCode === 200) decodeReply(2, response.rawPayload, []);
      else assert.match(response.body, /"code":"\w+"/);
      const broken = receiver().fatal.filter((error) => !(error instanceof Contradiction));
      assert.deepEqual(broken, [], `SEED=${seed}: ${hex}`);
    }
  });
});

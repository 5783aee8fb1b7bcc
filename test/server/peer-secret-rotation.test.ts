/** The peer secret changes on running processes, also for their open streams. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Epoch } from "../../protocol/types.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { textOf } from "../support/doc-blocks.ts";
import { followVolume } from "../support/secret-volume.ts";
import { until } from "../support/steady-cluster.ts";
import {
  health,
  type Pair,
  pair,
  postsDuring,
  replyEnvelope,
  respond,
  secret,
  small,
  two,
  untilStreamed,
} from "./peer-pair.ts";

const options = { timeoutMs: 60_000 };
const texts: Record<string, string> = { old: "o".repeat(32), new: "n".repeat(32) };
const heldRequest: PeerRequest = { kind: "freeze", epoch: 2 as Epoch };
const isHeld = (request: PeerRequest) => request.kind === "freeze" && request.epoch === 2;
const next = new Secret("n".repeat(32));

test("both directions work at every step of the rotation in SECURITY.md, and the old secret is refused after it", async (t) => {
  const steps = [...textOf("SECURITY.md").matchAll(/^\| \d \| (old|new) \| ?(old|new|) \|/gm)].map(
    ([, ...lines]) => lines.map((line) => texts[line] ?? "").join("\n"),
  );
  assert.equal(steps.length, 3);
  const start = () => followVolume(t, { EPOXY_PEER_SECRET_FILE: `${texts["old"]}` });
  const a = start();
  const b = start();
  const removed = start();
  const link = (from: typeof a, to: typeof a) =>
    pair(t, { app: { secrets: to.live.peerSecrets }, peers: { secrets: from.live.peerSecrets } });
  const links = [await link(a, b), await link(b, a)];
  const outsider = await link(removed, a);
  for (const each of [...links, outsider]) await untilStreamed(each);
  for (const step of steps)
    for (const datacenter of [a, b]) {
      assert.deepEqual(await datacenter.reload({ EPOXY_PEER_SECRET_FILE: step }), []);
      for (const each of links) {
        assert.equal((await each.peers.request(two, health, options)).reply.kind, "healthOk");
        await untilStreamed(each);
      }
    }
  await untilRefused(outsider);
  assert.doesNotMatch(a.logged(), /restart|ooo|nnn/);
});

test("a secret that begins with # is rotated in quotes", async (t) => {
  const text = `#${texts["old"]}`;
  const [a, b] = [text, `"${text}"\n${texts["new"]}`].map(
    (file) => followVolume(t, { EPOXY_PEER_SECRET_FILE: file }).live.peerSecrets,
  );
  for (const [from, to] of [
    [a, b],
    [b, a],
  ]) {
    const { peers } = await pair(t, { app: { secrets: to }, peers: { secrets: from } });
    assert.equal((await peers.request(two, health, options)).reply.kind, "healthOk");
  }
});

function untilRefused({ peers }: Pair): Promise<unknown> {
  const isRefused = ({ message }: Error) => message.includes("the peers' secrets differ");
  return until("the secret is refused", () =>
    peers.request(two, small, options).then(() => false, isRefused),
  );
}

test("a stream stays open while its secret is accepted, also in another spelling", async (t) => {
  const secrets = live<readonly Secret[]>([secret]);
  const both = await pair(t, {
    app: { secrets },
    peers: { secrets: [new Secret(`${secret.reveal()}\n`)] },
  });
  await untilStreamed(both);
  secrets.set([next, new Secret(secret.reveal())]);
  // The second request would follow a GOAWAY.
  for (const _ of [1, 2])
    assert.equal(await postsDuring(both, () => both.peers.request(two, small, options)), 0);
});

test("a sender leaves its stream when another secret signs, and a request in flight on it completes", async (t) => {
  const secrets = live<readonly Secret[]>([secret]);
  let held: Promise<void> = Promise.resolve();
  let release = () => {};
  const handle: NonNullable<Parameters<typeof pair>[1]>["handle"] = async ({ requests }) => {
    if (requests.some(isHeld)) await held;
    return replyEnvelope(requests.map(respond));
  };
  const both = await pair(t, { handle, app: { secrets: [secret, next] }, peers: { secrets } });
  await untilStreamed(both);
  held = new Promise((resolve) => (release = resolve));
  const inFlight = both.peers.request(two, heldRequest, options);
  await until("it has arrived", () => both.envelopes.some(({ requests }) => requests.some(isHeld)));
  secrets.set([next, secret]);
  assert.equal(await postsDuring(both, () => both.peers.request(two, small, options)), 1);
  release();
  assert.equal((await inFlight).reply.kind, "ok");
});

test("the stream of a removed secret is closed, even if a request on it never ends", async (t) => {
  const secrets = live<readonly Secret[]>([secret]);
  const handle: NonNullable<Parameters<typeof pair>[1]>["handle"] = async ({ requests }) =>
    requests.some(isHeld) ? new Promise(() => {}) : replyEnvelope(requests.map(respond));
  const both = await pair(t, { handle, app: { secrets }, peers: { secrets: [secret] } });
  await untilStreamed(both);
  const inFlight = both.peers.request(two, heldRequest, options);
  await until("it has arrived", () => both.envelopes.some(({ requests }) => requests.some(isHeld)));
  secrets.set([next]);
  await assert.rejects(inFlight, /the connection broke/);
});

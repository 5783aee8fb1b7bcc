/**
 * Endpoint selection: the first one given, the nearest healthy other one when that fails, and the
 * first again when it recovers.
 */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { startStub } from "../cli/api-stub.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { listen } from "../support/virtual-network.ts";

type Place = {
  readonly url: string;
  isUp: boolean;
  isVoter: boolean;
  isClosed: boolean;
  isSilent: boolean;
  asked: number;
  unanswered: number;
};

/**
 * Responds after `delayMs`. While down it responds "not ready", and as a non-voter it does so
 * except for local reads. While it hangs it never responds.
 */
function place(t: TestContext, delayMs: number): Place {
  const server = createServer(async (request, response) => {
    await virtualClock.sleep(delayMs);
    if (here.isSilent) return void here.unanswered++;
    const isProbe = request.url === "/readyz";
    if (isProbe && here.isClosed) return void response.writeHead(404).end();
    if (!isProbe) here.asked++;
    const isServed = here.isUp && (here.isVoter || request.url?.endsWith("read=local"));
    response.writeHead(isServed ? 200 : 503, { "content-type": "application/json" });
    const error = { error: { code: "notReady", message: "down" } };
    response.end(
      JSON.stringify(
        isServed
          ? {
              key: "k",
              value: "v",
              version: 1,
              instance: "1.7",
              results: [{ ok: true, version: 1 }],
            }
          : error,
      ),
    );
  });
  const here = {
    url: listen(t, server).url,
    isUp: true,
    isVoter: true,
    isClosed: false,
    isSilent: false,
    asked: 0,
    unanswered: 0,
  };
  return here;
}

test("an endpoint behind a gateway that blocks the readiness check is retried after a failure", async (t) => {
  const first = place(t, 0);
  const second = place(t, 0);
  first.isClosed = true;
  const client = virtualClient(t, { endpoints: [first.url, second.url] });
  first.isUp = false;
  await client.get("k");
  first.isUp = true;
  await until("it is retried", async () => {
    const { asked: requested } = first;
    await client.get("k");
    return first.asked > requested;
  });
});

test("an endpoint whose gateway is up without a backend is retried with backoff", async (t) => {
  const first = place(t, 0);
  const second = place(t, 0);
  first.isClosed = true;
  first.isUp = false;
  const client = virtualClient(t, { endpoints: [first.url, second.url] });
  for (
    const untilMs = virtualClock.monotonicMs() + 6_000;
    virtualClock.monotonicMs() < untilMs;
    await virtualClock.sleep(20)
  )
    await client.get("k");
  assert.ok(first.asked <= 5, `asked ${first.asked} times`);
});

test("an invalid first endpoint is not retried on every call", async (t) => {
  const other = await startStub(() => ({
    status: 200,
    body: { key: "k", value: "v", version: 1 },
  }));
  const client = steadyClient({ endpoints: ["http://127.0.0.1:71100", other.url] });
  t.after(() => client.close().then(other.close));
  await assert.rejects(client.get("k"), { code: "badRequest" });
  await client.get("k");
});

test("prefers the first endpoint, fails over to the nearest healthy one, and fails back", async (t) => {
  const first = place(t, 0);
  const far = place(t, 150);
  const near = place(t, 0);
  const client = virtualClient(t, { endpoints: [first.url, far.url, near.url] });
  await client.get("k");
  // The distances are measured beside the first request.
  await virtualClock.sleep(1_000);
  assert.deepEqual([first.asked, far.asked, near.asked], [1, 0, 0]);

  first.isUp = false;
  await client.get("k");
  await client.get("k");
  assert.deepEqual(
    [first.asked, far.asked, near.asked],
    [2, 0, 2],
    "the one that failed is not retried on every call",
  );

  near.isUp = false;
  await client.get("k");
  assert.equal(far.asked, 1, "the farther one is better than none");

  first.isUp = true;
  await until("the first is used again", async () => {
    const before = first.asked;
    await client.get("k");
    return first.asked > before;
  });
});

test("with every endpoint down, all are tried and the call ends", async (t) => {
  const places = [place(t, 0), place(t, 0)];
  for (const each of places) each.isUp = false;
  const client = virtualClient(t, { endpoints: places.map(({ url }) => url), maxAttempts: 4 });
  await assert.rejects(client.get("k"), { code: "notReady" });
  await assert.rejects(client.get("k"), { code: "notReady" });
  for (const each of places) assert.ok(each.asked > 0);
});

test("an endpoint that hung is used again soon after it recovers, whatever is garbage-collected meanwhile", async (t) => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const first = place(t, 0);
  const second = place(t, 0);
  const client = virtualClient(t, { endpoints: [first.url, second.url] });
  first.isUp = false;
  await client.get("k");
  first.isSilent = true;
  await until("it is looked at", async () => first.unanswered > 0);
  collectGarbage();
  first.isUp = true;
  first.isSilent = false;
  await until("the first is used again", async () => {
    const before = first.asked;
    await client.get("k");
    return first.asked > before;
  });
});

test("local reads stay at a first endpoint that takes no proposals, also after an outage", async (t) => {
  const learner = place(t, 0);
  const voter = place(t, 0);
  learner.isVoter = false;
  const client = virtualClient(t, { endpoints: [learner.url, voter.url] });
  const chosenEndpoint = async () => {
    const before = learner.asked;
    await client.get("k", { read: "local" });
    return learner.asked > before ? "learner" : "voter";
  };
  await client.put("k", "v");
  assert.equal(await chosenEndpoint(), "learner");
  await client.put("k", "v");
  assert.deepEqual(
    [learner.asked, voter.asked],
    [2, 2],
    "the second write went straight to the voter",
  );

  learner.isUp = false;
  await until("the voter is used", async () => (await chosenEndpoint()) === "voter");
  learner.isUp = true;
  await until("the learner is used again", async () => (await chosenEndpoint()) === "learner");
});

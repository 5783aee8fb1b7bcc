/** Watchers of a change that is large because of its previous values. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { scaled } from "../support/wait.ts";

test("watchers receive a change that alone exceeds the limit on unread data", async (t) => {
  const { places } = await servedCluster(t, {}, { limits: { watchUnreadBytesMax: 100_000 } });
  const client = steadyClient({
    endpoints: [places[0].apiUrl],
    token: adminToken,
    timeoutMs: 30_000,
  });
  t.after(() => client.close());
  // JSON needs six characters for each of these bytes, so one event is more than a socket accepts
  // at once.
  const value = "\x01".repeat(1024 * 1024);
  const keys = ["a", "b"];
  for (const key of keys) await client.put(key, value);
  const watches = keys.map(() =>
    client.watch({ previous: true, gapFirst: true, signal: AbortSignal.timeout(scaled(30_000)) }),
  );
  for (const watch of watches) await watch.next();
  await client.propose(keys.map((key) => ({ kind: "delete", key })));
  await Promise.all(
    watches.map(async (watch) => {
      for (const key of keys) {
        const { value: event } = await watch.next();
        assert.ok(
          event?.data?.key === key && event.data.previous?.value === value,
          `the event of ${key}`,
        );
      }
      await watch.return(undefined);
    }),
  );
});

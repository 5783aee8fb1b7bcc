/** The operations that a server takes in several steps. */
import { jsonWith } from "../../epoxy-client/src/transport/outcome.ts";
import { call } from "../../epoxy-client/src/transport/transport.ts";
import { purgeOld } from "../../proposals/tombstones/purge.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { TOLD } from "./interleave.ts";
import { testWindows } from "./keys.ts";

const { sleep } = virtualClock;
const inServer = true;
const detach = ({ client, key }) => client.put(key, "1");

testWindows("the release of a lease", {
  inServer,
  ttlMs: 3_600_000,
  prepare: detach,
  operate: async ({ client, lease }) => void (await client.revokeLease(lease, { ifUnused: true })),
});

testWindows("the sweep of unused leases", {
  inServer,
  limits: { unusedLeaseMs: 600, leaseRescanMs: 0, leaseCheckMs: 250 },
  prepare: detach,
  operate: () => sleep(2_000),
});

testWindows("the revocation of a lease", {
  inServer,
  operate: async ({ client, lease }) => void (await client.revokeLease(lease)),
});

testWindows("the revocation of a lease with more keys than its entry takes", {
  inServer,
  limits: { leaseCommandsTogether: 1 },
  prepare: ({ client, prefix, lease }) => client.put(`${prefix}from/0`, "1", { lease }),
  operate: async ({ client, lease }) => void (await client.revokeLease(lease)),
});

testWindows("the expiry of a lease", {
  inServer,
  ttlMs: 200,
  limits: { leaseTtlMsMin: 200, leaseGraceMs: 0 },
  operate: () => sleep(1_500),
});

testWindows("the delete of a prefix", {
  inServer,
  prepare: ({ client, prefix }) => client.put(`${prefix}from/b`, "1"),
  async operate({ client, prefix }) {
    const { skipped } = await call(client.transport, {
      method: "DELETE",
      path: `/v1/kv?prefix=${encodeURIComponent(prefix)}`,
      effect: "keyed",
      take: jsonWith("deleted"),
    });
    return skipped ? TOLD : "done";
  },
});

// It begins at TOMBSTONES step 8, since the days before it would take most of the test's time.
testWindows("the purge of tombstones", {
  inServer,
  async prepare({ cluster, client, key }) {
    const replica = cluster.replica(1);
    if (!replica.report().purgesTombstones)
      await replica.upgradeFormat({
        timeoutMs: 10_000,
        check: async () => {},
        enablePurging: true,
      });
    await client.delete(key);
  },
  operate({ cluster }) {
    const { replica, store } = cluster.process(1);
    const ctx = {
      store,
      clock: virtualClock,
      limits: cluster.limits,
      stop: new AbortController(),
      log: { info() {} },
    };
    return purgeOld(ctx, replica, { day: 2, floor: 100 });
  },
});

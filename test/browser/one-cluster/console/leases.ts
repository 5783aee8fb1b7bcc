/** The console's screen for leases and locks. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { cluster } from "../cluster.ts";

/** Long enough that no stall of the machine ends a lease. */
const ttlMs = 600_000;

describe("the console's leases and locks", { skip: noBrowser }, () => {
  test("a lock shows its holder, fencing token and waiter, and revoking the holder's lease serves the waiter", async (t) => {
    const { url } = cluster.api(1);
    const client = clientAt(t, url);
    const name = "leases/<b>report</b>";
    const holder = await client.elect(name, "paris", { ttlMs, ordered: true });
    const waiting = client.elect(name, "<i>tokyo</i>", { ttlMs, ordered: true });
    const [{ lease }] = (await client.lockStatus(name)).holders;
    const shown = await openConsole(t, url, "#/leases");
    await shown.fill("Lease id or lock name", name);
    await shown.press("Find");
    await shown.sees(`Fencing token\n${holder.token}\n`);
    await shown.sees("Waiter 1\t<i>tokyo</i>");
    await shown.press(lease, "link");
    await shown.sees("of 10 min");
    await shown.page.reload();
    await shown.sees("Holder\tparis");
    await shown.checkLooks("lease");
    await shown.press("Revoke");
    await shown.sees(name, "dialog");
    await shown.checkLooks("lease-revoke");
    await shown.confirm("Revoke the lease", "The lease was revoked");
    const next = await waiting;
    await shown.page.reload();
    await shown.sees("has expired, was revoked");
    await shown.page.goBack();
    await shown.sees(`Fencing token\n${next.token}\n`);
    shown.assertNoComplaints();
  });

  test("a key shows its TTL, which can be set, replaced and removed without leaving a lease", async (t) => {
    const { url } = cluster.api(1);
    const client = clientAt(t, url);
    await client.put("leases/trial", "alice");
    const shown = await openConsole(t, url, "#/key?key=leases/trial");
    await shown.sees("TTL\nNone");
    const leases: string[] = [];
    for (const [duration, ttl] of [
      ["1w", "7 d"],
      ["1.5 hours", "1 h 30 min"],
    ]) {
      await shown.press("Set TTL");
      await shown.fill("Delete the key after", "7");
      await shown.confirm("Set the TTL", "The TTL must be a duration with a unit");
      await shown.fill("Delete the key after", duration);
      await shown.checkLooks("key-ttl-dialog");
      await shown.confirm("Set the TTL", `of ${ttl}`);
      leases.push((await client.get("leases/trial")).lease);
    }
    await shown.checkLooks("key-ttl");

    await shown.press("Set TTL");
    await client.put("leases/trial", "bob", { lease: leases[1] });
    await shown.press("Remove the TTL");
    await shown.sees("The key has changed since", "dialog");
    await shown.press("Cancel");
    await shown.sees("bob");
    await shown.press("Set TTL");
    await shown.confirm("Remove the TTL", "TTL\nNone");
    assert.deepEqual(await client.get("leases/trial"), {
      key: "leases/trial",
      value: "bob",
      version: 5,
    });
    for (const lease of leases) assert.equal(await client.renewLease(lease), false);
  });

  test("a semaphore shows its slots and its newest fencing token", async (t) => {
    const { url } = cluster.api(1);
    const client = clientAt(t, url);
    const hold = (owner: string, work) =>
      client.lock("leases/pool", { ttlMs, limit: 3, owner }, work);
    await hold("paris", () =>
      hold("tokyo", async ({ token }) => {
        const shown = await openConsole(t, url, "#/leases?lock=leases/pool");
        for (const text of [
          "Semaphore leases/pool",
          "2 of 3",
          "paris",
          "tokyo",
          `Newest fencing token\n${token}\n`,
        ])
          await shown.sees(text, "main");
        await shown.checkLooks("semaphore");
      }),
    );
  });

  test("leases and their keys are paged and count down, and a read token cannot revoke", async (t) => {
    const token = "a-token-that-only-reads";
    const tokens = [
      { scope: "admin", token: new Secret(adminToken) },
      { scope: "read", token: new Secret(token) },
    ];
    const { places } = await servedCluster(t, { tokens });
    const client = clientAt(t, places[0].apiUrl, adminToken);
    const shown = await openConsole(t, places[0].apiUrl, "#/leases", { token });
    await shown.sees("There are no leases");
    const ids = (await Promise.all(Array.from({ length: 21 }, () => client.lease({ ttlMs }))))
      .map(({ id }) => id)
      .sort();
    await Promise.all(
      Array.from({ length: 51 }, (_, i) => client.put(`worker/${i + 10}`, "up", { lease: ids[0] })),
    );
    await shown.sees("and more");
    await shown.until(
      "the countdown",
      `/\\d min [1-9]\\d? s of 10 min/.test(document.querySelector("tbody").innerText)`,
    );
    assert.equal((await shown.page.$$("tbody tr")).length, 20);
    await shown.checkLooks("leases");
    await shown.press("Next page", "link");
    await shown.sees(ids[20]);
    await shown.press("First page", "link");
    await shown.press(ids[0], "link");
    await shown.sees("worker/59");
    await shown.press("Next page", "link");
    await shown.sees("worker/60");
    assert.equal((await shown.buttons()).includes("Revoke"), false);
  });
});

/**
 * The console warns wherever it writes, without a lease, a value that had one or may have had one.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";

async function served(t) {
  const [{ apiUrl }] = (await servedCluster(t, { tokens: [] })).places;
  const client = clientAt(t, apiUrl);
  const { id: lease } = await client.lease({ ttlMs: 3_600_000 });
  return { apiUrl, client, lease };
}

describe("writes without a lease in the console", { skip: noBrowser }, () => {
  test("restoring a deleted key warns that its lease is not restored", async (t) => {
    const { apiUrl, client, lease } = await served(t);
    await client.put("job", "holder", { lease });
    await client.revokeLease(lease);
    const shown = await openConsole(t, apiUrl, "#/key?key=job");
    await shown.press("Restore an earlier value", "link");
    await shown.press("Restore version 1");
    await shown.sees("A lease is not restored", "dialog");
    await shown.checkLooks("key-restore");
  });

  test("an editor keeps a lease that the key got while it was shown, and warns once that lease has ended", async (t) => {
    const { apiUrl, client, lease } = await served(t);
    const shown = await openConsole(t, apiUrl, "#/key?key=worker");
    await shown.sees("Live");
    await client.put("worker", "up", { lease });
    await shown.press("Edit");
    await shown.press("Review and save");
    await shown.sees("The key keeps its lease. It will expire with that lease", "dialog");
    await shown.seesNo("makes it permanent", "dialog");
    await client.revokeLease(lease);
    await shown.sees("The key was deleted after you began");
    await shown.confirm("Save", "Conflict.");
    await shown.sees("This write makes it permanent", "dialog");
    assert.equal(await client.get("worker"), null);
    await shown.checkLooks("key-lease-ended");

    await client.put("worker", "written by another");
    await shown.confirm("Create the key again", "Overwrite version 3");
    await shown.sees("This write makes it permanent", "dialog");
  });

  test("a token for one prefix edits a key whose lease also has other keys, and the key keeps the lease", async (t) => {
    const token = "a-token-for-some-keys";
    const tokens = [
      { scope: "admin", token: new Secret(adminToken) },
      { scope: "write", prefix: "team/", token: new Secret(token) },
    ];
    const [{ apiUrl }] = (await servedCluster(t, { tokens })).places;
    const client = clientAt(t, apiUrl, adminToken);
    const { id: lease } = await client.lease({ ttlMs: 3_600_000 });
    for (const key of ["team/worker", "other/worker"]) await client.put(key, "up", { lease });
    const shown = await openConsole(t, apiUrl, "#/key?key=team/worker", { token });
    await shown.press("Edit");
    await shown.press("Review and save");
    await shown.confirm("Save");
    assert.deepEqual(await client.get("team/worker"), {
      key: "team/worker",
      value: "up",
      version: 2,
      lease,
    });
  });

  test("undeleting or creating a slot warns that it blocks its semaphore", async (t) => {
    const { apiUrl, client } = await served(t);
    const slot = "job/.lock/slot/000";
    const warning = "belongs to the lock or semaphore job, and is written without a lease";
    const shown = await openConsole(t, apiUrl, "#/changes");
    await shown.sees("Live", "main .card");
    await client.put(slot, "{}");
    await client.delete(slot);
    await shown.press(`Undelete ${slot}`);
    await shown.sees(warning, "dialog");
    await shown.press("Cancel");
    await shown.press("Keys", "link");
    await shown.press("Create key");
    await shown.fill("Key", slot);
    await shown.sees(warning, "dialog");
  });
});

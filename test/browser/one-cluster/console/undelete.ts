/** The console's deleted keys. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { steadyClient } from "../../../support/clients.ts";
import { clientAt } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { deletedFolder, purge } from "../../../support/deleted-folder.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { cluster } from "../cluster.ts";

describe("the console's deleted keys", { skip: noBrowser }, () => {
  test("a folder lists its deleted keys, and restores one or all, but none with a lease or a newer write", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await client.propose(
      Array.from({ length: 150 }, (_, i) => ({
        kind: "set",
        key: `trash/bulk/${i}`,
        value: `${i}`,
      })),
    );
    await client.put("trash/theme", "<b>dark</b>");
    await client.put("trash/raced", "old");
    await client.put("trash/session", "ada", { ttlMs: 600_000 });
    await client.deletePrefix("trash/");
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=trash/");
    await shown.press("Deleted keys", "link");
    for (const text of [
      "153 deleted keys",
      "change stream reaches back to",
      "<b>dark</b>",
      "had a lease",
    ])
      await shown.sees(text);
    await shown.press("Undelete trash/theme");
    await shown.sees("restored");
    assert.equal((await client.get("trash/theme")).value, "<b>dark</b>");
    await client.put("trash/raced", "new");
    await shown.press("Undelete trash/raced");
    await shown.sees("was written again meanwhile");
    await shown.checkLooks("keys-deleted");
    await shown.press("Show more");
    await shown.sees("trash/bulk/0");

    await shown.press("Undelete prefix");
    const setSince = (text) => shown.fill("Keys deleted since", text);
    await shown.page.emulateTimezone("America/St_Johns");
    await setSince("soon");
    await shown.confirm("Undelete", "The time is not valid");
    await setSince("2999-01-01 12:00 UTC");
    await shown.sees("Since 2999-01-01 08:30:00 -03:30");
    await shown.checkLooks("keys-undelete");
    await shown.confirm("Undelete", "The time is in the future");
    await setSince("1h30m");
    await shown.confirm("Undelete", "Restored 150 keys. Not restored: 1 key.");
    await shown.sees("Found 1 deleted key.");
    assert.deepEqual(
      [await client.count({ prefix: "trash/" }), (await client.get("trash/raced")).value],
      [152, "new"],
    );
  });

  test("another tab completes an interrupted undelete whose deletions were trimmed, and the browser then keeps no value", async (t) => {
    const { apiUrl, stored, values, failAfterOneProposal } = await deletedFolder(t);
    const undelete = async (result: string) => {
      const shown = await openConsole(t, apiUrl, "#/keys?prefix=docs/&show=deleted", {
        token: adminToken,
      });
      await shown.press("Undelete prefix");
      await shown.fill("Keys deleted since", "1h");
      await shown.confirm("Undelete", result);
      return shown.page;
    };
    const heal = failAfterOneProposal();
    await (await undelete("Undelete this prefix again in this browser")).close();
    heal();
    const page = await undelete("Restored 588 keys.");
    assert.deepEqual(await stored(), values);
    const batches = await page.evaluate(`new Promise((resolve) => {
      indexedDB.open("epoxy-undelete").onsuccess = ({ target }) => {
        target.result.transaction("batches").objectStore("batches").count().onsuccess = ({ target }) => resolve(target.result);
      };
    })`);
    assert.equal(batches, 0);
  });

  test("purged keys are listed, and restored one by one or since a time", async (t) => {
    const { cluster, places } = await servedCluster(t);
    const [{ apiUrl }] = places;
    const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
    t.after(() => client.close());
    const keys = ["app/currency", "app/language", "app/theme"];
    for (const key of [...keys, "app/recent"]) await client.put(key, `was ${key}`);
    await client.deletePrefix("app/");
    await purge(cluster, keys);
    const shown = await openConsole(t, apiUrl, "#/keys?prefix=app/&show=deleted", {
      token: adminToken,
    });
    for (const text of ["Found 4 deleted keys.", "has a purged tombstone"]) await shown.sees(text);
    await shown.press("Undelete app/theme");
    await shown.sees("restored");
    await shown.checkLooks("keys-purged");
    await shown.press("Undelete prefix");
    await shown.fill("Keys deleted since", "3d");
    await shown.confirm("Undelete", "Restored 3 keys.");
    for (const key of keys) assert.equal((await client.get(key)).value, `was ${key}`);
  });

  test("a prefix that ends within a folder's name is deleted and restored only after a confirmation", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    for (const key of ["split/1/plan", "split/10/plan"]) await client.put(key, "gold");
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=split/1");
    const allow = async (button: string, keysBefore: number, result: string) => {
      await shown.confirm(button, "so it also selects split/10/");
      assert.equal(await client.count({ prefix: "split/", read: "linearizable" }), keysBefore);
      await shown.find("checkbox", "Include all such keys").click();
      await shown.confirm(button, result);
    };
    await shown.press("Delete prefix");
    await shown.sees("2 keys", "dialog");
    await shown.fill("Type the prefix to confirm", "split/1");
    await allow("Delete", 2, "Deleted 2 keys.");
    await shown.press("Deleted keys", "link");
    await shown.press("Undelete prefix");
    await shown.fill("Keys deleted since", "1h");
    await allow("Undelete", 0, "Restored 2 keys.");
  });

  test("a token that may only read sees the deleted keys of its prefix, and no button that restores them", async (t) => {
    const tokens = [
      { scope: "admin", token: new Secret(adminToken) },
      { scope: "read", token: new Secret("reader"), prefix: "app/" },
    ];
    const { apiUrl } = (await servedCluster(t, { tokens })).places[0];
    const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
    t.after(() => client.close());
    await client.put("app/a", "gone");
    await client.delete("app/a");
    const shown = await openConsole(t, apiUrl, "#/keys?prefix=app/&show=deleted", {
      token: "reader",
    });
    await shown.sees("gone");
    assert.deepEqual(
      (await shown.buttons()).filter((name) => name.includes("Undelete")),
      [],
    );
  });
});

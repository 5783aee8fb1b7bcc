/** The console's Changes screen. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Secret } from "../../../../server/access/secret.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt, numbered, putAll } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { startFaultyProxy } from "../../../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import { cluster } from "../cluster.ts";

describe("the console's changes", { skip: noBrowser }, () => {
  test("the feed shows previous values and gaps, pauses, and undeletes a key that has not changed since", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    const large = `<b>bold</b>\0${"x".repeat(1_000_000)}`;
    await client.put("feed/large", large);
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url, "#/changes");
    await shown.fill("Prefix", "feed/");
    await shown.press("Follow");
    await shown.until("the prefix in the URL", 'location.hash === "#/changes?prefix=feed/"');
    await shown.page.reload();
    await shown.sees("Live", "main .card");
    await client.put("feeder", "outside");
    await client.put("feed/theme", "light");
    await client.put("feed/theme", "dark");
    await client.delete("feed/theme");
    await client.delete("feed/large");
    await shown.sees("<b>bold</b>\\x00xxx");
    await shown.sees("4 events");
    await shown.press("Undelete feed/large");
    await shown.checkLooks("changes-undelete");
    await shown.confirm("Undelete", "Restored feed/large");
    assert.ok((await client.get("feed/large")).value === large);
    await shown.sees("5 events");

    await shown.press("Pause");
    await shown.sees("Paused");
    await client.put("feed/theme", "blue");
    await client.delete("feed/theme");
    await shown.sees("2 more since the pause");
    await shown.seesNo("blue");
    await shown.press("Undelete feed/theme");
    await shown.confirm("Undelete", "The key has changed since this delete");
    assert.equal(await client.get("feed/theme"), null);
    await shown.press("Cancel");
    await shown.press("Resume");
    await shown.sees("blue");

    // As after a failover behind a load balancer, the server does not know the stream's position.
    proxy.rewrite = (path) => path.replace(/after=[^&]+/, "after=0:0-0");
    proxy.cutStreams();
    await shown.sees("Changes may be missing here");
    await shown.checkLooks("changes");
    await putAll(client, numbered("feed/many/", 300));
    await shown.sees("feed/many/299");
    await shown.sees("The latest 200 of");
    assert.equal(await shown.page.$$eval(".change-table tbody tr", (rows) => rows.length), 200);
  });

  test("moving between keys, changes and a key leaves exactly one event stream open", async (t) => {
    await clientAt(t, cluster.api(1).url).put("streams/one", "v");
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const shown = await openConsole(t, proxy.url, "#/keys?prefix=streams/");
    const onlyStream = (pattern: RegExp) =>
      eventually(`only the stream ${pattern}`, hangTimeoutMs, () => {
        return (
          proxy.streams() === 1 &&
          pattern.test(proxy.seen.findLast((request) => request.includes("/v1/watch")) ?? "")
        );
      });
    for (let round = 0; round < 2; round++) {
      await onlyStream(/prefix=streams%2F&after/);
      await shown.press("Follow changes", "link");
      await onlyStream(/prefix=streams%2F&previous/);
      await shown.page.goBack();
      await shown.press("one", "link");
      await onlyStream(/key=streams%2Fone/);
      await shown.page.goBack();
    }
  });

  test("hidden tabs and pages that were left hold no stream, so they cannot use up the browser's six connections", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    const proxy = await startFaultyProxy(t, cluster.api(1).url, { prefix: "/epoxy" });
    const streamsAre = (count: number) =>
      eventually(`${count} streams`, hangTimeoutMs, () => proxy.streams() === count);
    const key = await openConsole(t, proxy.url, "#/key?key=hidden/key");
    await key.sees("Live");
    const feed = await openConsole(t, proxy.url, "#/changes?prefix=hidden/");
    await feed.sees("Live", "main .card");
    await streamsAre(1);
    await client.put("hidden/key", "while the key was hidden");
    await key.page.bringToFront();
    await key.sees("while the key was hidden");
    await client.put("hidden/key", "while the feed was hidden");
    await key.sees("while the feed was hidden");
    await key.page.close();
    await feed.page.bringToFront();
    await feed.sees("2 events");

    await feed.page.goto("about:blank");
    await streamsAre(0);
    await feed.page.goBack();
    await streamsAre(1);
    await feed.sees("Live", "main .card");
    await client.put("hidden/key", "after the return");
    await feed.sees("after the return");
  });

  test("a read token cannot undelete", async (t) => {
    const token = "a-token-for-one-prefix";
    const tokens = [
      { scope: "read" as const, prefix: "app/", token: new Secret(token) },
      { scope: "admin" as const, token: new Secret(adminToken) },
    ];
    const { places } = await servedCluster(t, { tokens });
    const client = clientAt(t, places[0].apiUrl, adminToken);
    const shown = await openConsole(t, places[0].apiUrl, "#/changes?only=deletes", { token });
    await shown.sees("Live", "main .card");
    await client.put("app/key", "old value");
    await client.delete("app/key");
    await shown.sees("old value", ".change-table");
    await shown.sees("1 event");
    assert.deepEqual(
      (await shown.buttons()).filter((button) => button.startsWith("Undelete")),
      [],
    );
  });
});

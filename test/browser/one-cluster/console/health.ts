/**
 * The overview, the diagnostics and the banner, while datacenters and workers stop. Every test
 * resumes what it has paused.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { defaultLimits } from "../../../../protocol/limits.ts";
import { Secret } from "../../../../server/access/secret.ts";
import { untilServing } from "../../../support/api.ts";
import { noBrowser } from "../../../support/browser.ts";
import { openConsole } from "../../../support/console-page.ts";
import { adminToken, servedCluster } from "../../../support/served-cluster.ts";
import { set } from "../../../support/virtual-cluster.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import { cluster } from "../cluster.ts";

const HEALTHY = "Healthy All 3 voters are ready; writes survive 1 failure.";

/** Reads and writes in every datacenter until the test ends. */
function keepBusy(t) {
  let isOver = false;
  const loops = [1, 2, 3].map(async (id) => {
    for (let count = 0; !isOver; count++)
      await Promise.allSettled([
        cluster.api(id).put(`health/${id}`, `${count}`),
        cluster.api(id).request("GET", "/v1/kv/health/1"),
        sleep(100),
      ]);
  });
  t.after(() => {
    isOver = true;
    return Promise.all(loops);
  });
}

function resumeAll(): Promise<unknown> {
  for (const id of [1, 2, 3]) cluster.resume(id);
  return untilServing(...[1, 2, 3].map((i) => cluster.api(i)));
}

describe("the console's overview and diagnostics", { skip: noBrowser }, () => {
  test("a healthy cluster has round trips, store sizes, traffic that survives a reload, and no banner", async (t) => {
    keepBusy(t);
    const shown = await openConsole(t, cluster.api(1).url);
    const matches = (selector: string, pattern: RegExp) =>
      shown.until(
        `${pattern}`,
        `${pattern}.test(document.querySelector('${selector}')?.textContent)`,
      );
    const samples = () =>
      shown.page.evaluate(
        `JSON.parse(sessionStorage["epoxy-traffic " + location.origin]).samples.map((each) => each.wallMs)`,
      );
    await shown.sees(HEALTHY);
    await matches(".topology", /([\d.]+ m?s){3}/);
    await matches("[data-name=dc-2]", /Redis, [\d.]+ MiB/);
    await matches("table.contents", /Change stream.*dc-2[\d.,]+ \w*B/);
    await matches(".overview-panels", /Writes (?!0 )[\d.]+ Reads (?!0\D)[\d.]+.*dc-1 [\d.]+ m?s/);
    await shown.checkLooks("overview");
    await shown.press("p99", "link");
    const before = await samples();
    await shown.page.reload();
    await shown.sees("p99", ".tabs [aria-current]");
    assert.ok((await samples()).includes(before.at(-1)));

    await shown.press("Matrix", "link");
    await matches(".matrix", /([\d.]+ m?s.*){6}/);
    await shown.checkLooks("network");
    await shown.press("Checks", "link");
    await shown.sees("No problems found");
    await shown.sees("runs the coordinator in dc-1");
    await shown.until("no banner", "document.querySelector('main > .notice') === null");
    await shown.checkLooks("checks");

    await shown.page.setOfflineMode(true);
    await shown.sees("This server cannot be reached", "main > .notice");
    await shown.press("Overview", "link");
    await shown.sees("Last known state", ".headline");
    await shown.page.setOfflineMode(false);
    await shown.sees(HEALTHY);
  });

  test("a stopped worker, a stopped datacenter and a lost quorum are named with their remedies, and a stuck instance is listed", async (t) => {
    t.after(resumeAll);
    const shown = await openConsole(t, cluster.api(1).url);
    await shown.sees(HEALTHY);
    cluster.pause(2, "worker");
    cluster.pause(3);
    await shown.sees("dc-3 is down; one more failure stops writes", ".headline");
    await shown.sees("Start its servers", ".problems");
    await shown.sees("down", "[data-name=dc-3]");
    await cluster.api(1).put("health/missed", "v");
    await shown.sees("behind", ".lagging");
    await shown.sees("dc-2 has no worker", ".headline");
    await shown.sees("Run epoxy start or epoxy worker there", ".problems");
    await shown.checkLooks("overview-degraded");

    // A write is proposed only while the quorum still seems reachable, so it is repeated if the
    // machine has stalled for too long.
    await eventually("a write is left undecided", hangTimeoutMs, async () => {
      cluster.pause(2);
      const { status } = await cluster
        .api(1)
        .put("health/stuck", "v", { headers: { "epoxy-timeout-ms": "1000" } });
      if (status === 504) return true;
      cluster.resume(2);
      await eventually("dc-1 has a quorum", hangTimeoutMs, () => cluster.api(1).isReady());
      return false;
    });
    await shown.sees("Unavailable dc-2 and dc-3 are down; writes have stopped: start dc-2 or dc-3");
    await shown.page.goto(`${cluster.api(1).url}/#/diagnostics?tab=instances`);
    await shown.sees("writes have stopped", "main > .notice");
    const instance = await (await shown.page.waitForSelector("tbody th a")).evaluate(
      (link) => link.textContent,
    );
    await shown.press(instance, "link");
    await shown.sees("Not known", ".copies");
    await shown.press(`Recover ${instance}`);
    await shown.until(
      "why it cannot be recovered",
      "/quorum|datacenters|voters/.test(document.querySelector('.card > .notice:is(.bad, .warning)')?.innerText)",
    );
    await shown.press("Recover");
    await shown.until(
      "the same for the instance's own button",
      "document.querySelectorAll('.card > .notice:is(.bad, .warning)').length === 2",
    );
    await shown.checkLooks("instances");

    await resumeAll();
    await shown.sees("No instance is stuck");
    await shown.press("Overview", "link");
    await shown.sees(HEALTHY);
  });
});

/**
 * These need other limits or formats than those of the shared cluster, so they run the replicas in
 * this process.
 */
describe("the console's diagnostic actions", { skip: noBrowser }, () => {
  const readToken = "a-token-that-only-reads";
  const tokens = [
    { scope: "admin", token: new Secret(adminToken) },
    { scope: "read", token: new Secret(readToken) },
  ];
  const NEVER_MS = 3_600_000;

  test("the button recovers a stuck instance, and a read token only sees it", async (t) => {
    const limits = {
      recoverAfterMs: NEVER_MS,
      ownerTimeoutMs: NEVER_MS,
      hedgeAfterMs: NEVER_MS,
    };
    const { cluster: served, places } = await servedCluster(t, { tokens }, { limits });
    served.intercept(({ from }) => (from === 1 ? "replyLost" : "deliver"));
    void served.propose(1, set("<b>stuck</b>", "v")).catch(() => undefined);
    const reader = await openConsole(t, places[1].apiUrl, "#/diagnostics?tab=instances", {
      token: readToken,
    });
    const instance = await (await reader.page.waitForSelector("tbody th a")).evaluate(
      (link) => link.textContent,
    );
    await reader.fill("Instance", "nonsense");
    await reader.press("Look up");
    await reader.sees("as in 1.42", ".card > .notice.bad");
    await reader.fill("Instance", instance);
    await reader.press("Look up");
    await reader.sees("set <b>stuck</b>", ".copies");
    assert.deepEqual(
      (await reader.buttons()).filter((name) => name.startsWith("Recover")),
      [],
    );

    const admin = await openConsole(t, places[1].apiUrl, `#/diagnostics?instance=${instance}`, {
      token: adminToken,
    });
    await admin.sees("set <b>stuck</b>", ".copies");
    await admin.checkLooks("instance");
    await admin.press(`Recover ${instance}`);
    await admin.until(
      "the result",
      `/Instance ${instance} is (committed|executed)/.test(document.body.innerText)`,
    );
    served.intercept(null);
    await admin.sees("No instance is stuck");
  });

  test("the upgrade is blocked until every process supports the format, and then it succeeds", async (t) => {
    const { cluster: served, places } = await servedCluster(
      t,
      { tokens },
      { newestFormat: 1, limits: { processHeartbeatMs: NEVER_MS } },
    );
    served.formats.newest = 2;
    const reader = await openConsole(t, places[0].apiUrl, "#/diagnostics?tab=builds", {
      token: readToken,
    });
    await reader.sees("this server supports format 2");
    assert.ok(!(await reader.buttons()).includes("Upgrade the format"));

    const admin = await openConsole(t, places[0].apiUrl, "#/diagnostics?tab=builds", {
      token: adminToken,
    });
    await admin.sees("this server supports format 2");
    await admin.checkLooks("builds");
    await admin.press("Upgrade the format");
    await admin.sees("dc-2 has a process that supports only format 1");
    await admin.sees("This cannot be undone");
    assert.equal(await admin.page.$eval("dialog [type=submit]", (button) => button.disabled), true);
    await admin.checkLooks("upgrade");
    served.limits.processHeartbeatMs = defaultLimits.processHeartbeatMs;
    await admin.press("Upgrade");
    await admin.sees("The cluster has format 2. This server supports no newer one.");
    assert.equal(served.replica(1).report().format, 2);
  });
});

/**
 * Membership changes in the console. One extra datacenter plays every part, and the cluster ends up
 * without dc-3.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Connection, Client as TemporalClient } from "@temporalio/client";
import { Redis } from "ioredis";
import { Secret } from "../../../../server/access/secret.ts";
import { bodyOf } from "../../../support/api.ts";
import { noBrowser } from "../../../support/browser.ts";
import { type ConsolePage, openConsole } from "../../../support/console-page.ts";
import { startDatacenter, type TestDatacenter } from "../../../support/datacenter.ts";
import { servedCluster } from "../../../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import { cluster } from "../cluster.ts";

let lima: TestDatacenter;

const open = (t) => openConsole(t, cluster.api(1).url, "#/datacenters");
const members = async () =>
  bodyOf<{ replicas: { id: number; name: string }[] }>(
    await cluster.api(1).request("GET", "/v1/cluster"),
    200,
  ).replicas;
const names = async () => (await members()).map(({ name }) => name);

function emptyLima(): Promise<void> {
  return lima.restart(async () => {
    const redis = new Redis(lima.redis.url);
    await redis.flushall().finally(() => redis.disconnect());
  });
}

/**
 * Repeats the check until it finds `problem`, or passes if none is given. A datacenter notices only
 * after a while that its worker has come or gone.
 */
async function checkUntil(shown: ConsolePage, problem?: string): Promise<void> {
  const found = `document.querySelector("dialog").innerText.includes(${JSON.stringify(problem)})`;
  const attempt = async () => {
    await shown.press("Check");
    await shown.seesNo("Checking…", "dialog");
    return shown.page.evaluate(
      problem === undefined ? `!document.querySelector("dialog .primary").disabled` : found,
    );
  };
  await eventually(`the check ${problem ?? "passes"}`, hangTimeoutMs, attempt, 500);
}

async function enter(shown: ConsolePage, name: string, peerUrl: string): Promise<void> {
  await shown.fill("Name", name);
  await shown.fill("Peer address", peerUrl);
}

async function seesSettled(shown: ConsolePage, voters: number): Promise<void> {
  const conditions = ["No change is in progress", `${voters} of ${voters} voters available`].map(
    (text) => `text.includes("${text}")`,
  );
  const condition = `((text) => ${conditions.join(" && ")})(document.querySelector("main").innerText)`;
  await shown.until(
    `${voters} settled voters`,
    `document.querySelector("dialog") === null && ${condition}`,
  );
}

/** The events of all runs, since a workflow may continue as new at any time. */
async function eventsOf(workflow: TemporalClient["workflow"], id: string, runId?: string) {
  const { events } = await workflow.getHandle(id, runId).fetchHistory();
  const previous = events[0].workflowExecutionStartedEventAttributes.continuedExecutionRunId;
  return previous ? [...(await eventsOf(workflow, id, previous)), ...events] : events;
}

describe("the console's datacenters", { skip: noBrowser }, () => {
  before(async () => {
    lima = await startDatacenter(cluster, "lima");
  });
  after(() => lima?.end());

  test("a read token sees the datacenters, but no action and no dialog", async (t) => {
    const token = "a-token-that-only-reads";
    const { places } = await servedCluster(t, {
      tokens: [{ scope: "read", token: new Secret(token) }],
    });
    const shown = await openConsole(t, places[0].apiUrl, "#/datacenters?action=remove&id=2", {
      token,
    });
    await shown.sees(places[1].peerUrl);
    assert.equal(await shown.page.$("main button, dialog"), null);
  });

  test("each datacenter is listed, and the workflow is linked", async (t) => {
    const shown = await open(t);
    await seesSettled(shown, 3);
    for (const text of [
      "Tolerates 1 failure",
      "Voter, coordinator",
      cluster.api(2).url,
      "Redis",
      "Running",
      "worker ",
    ])
      await shown.sees(text, "main");
    const link = await shown
      .find("link", "Open in Temporal")
      .map((element) => element.href)
      .wait();
    assert.ok(link.startsWith(cluster.view.temporal.ui), link);
    await shown.checkLooks("datacenters");
  });

  test("the check finds a wrong address, a wrong name and a missing worker", async (t) => {
    const shown = await open(t);
    await shown.press("Add a datacenter");
    await enter(shown, "lima", lima.apiUrl);
    await checkUntil(shown, "is not the peer port");
    lima.signal("SIGSTOP", "worker");
    t.after(() => lima.signal("SIGCONT", "worker"));
    await enter(shown, "quito", lima.peerUrl);
    await checkUntil(shown, "has the name lima in its settings");
    await checkUntil(shown, "has no worker");
    await shown.checkLooks("datacenters-check-failed");
    assert.equal(await shown.page.$eval("dialog .primary", (button) => button.disabled), true);
    await shown.find("checkbox", "Add as a learner, which does not vote").click();
    await shown.seesNo("4 voters", "dialog");
  });

  test("a join that cannot reach its datacenter names the cause, and is cancelled", async (t) => {
    const shown = await open(t);
    await shown.press("Add a datacenter");
    await enter(shown, "lima", lima.peerUrl);
    await checkUntil(shown);
    lima.signal("SIGSTOP", "server");
    t.after(() => lima.signal("SIGCONT", "server"));
    await shown.confirm("Add");
    await shown.sees("lima: health check");
    await shown.sees("once this is corrected");
    await shown.press("Cancel the change");
    await shown.sees("Let it continue");
    await shown.checkLooks("datacenters-cancel");
    await shown.confirm("Cancel the change");
    await seesSettled(shown, 3);
    assert.deepEqual(await names(), ["dc-1", "dc-2", "dc-3"]);
  });

  test("a join stalls while the worker is missing, and then completes", async (t) => {
    const shown = await open(t);
    await shown.press("Add a datacenter");
    await enter(shown, "lima", lima.peerUrl);
    await checkUntil(shown);
    await shown.sees("4 of 4 voters available", "dialog");
    await shown.checkLooks("datacenters-add");
    lima.signal("SIGSTOP", "worker");
    await shown.confirm("Add");
    await shown.sees("lima has no worker", ".change-progress");
    await shown.sees("Transfer the snapshot", "[aria-current=step]");
    await shown.checkLooks("datacenters-stalled");
    lima.signal("SIGCONT", "worker");
    await seesSettled(shown, 4);
    assert.equal((await members()).at(-1).apiUrl, lima.apiUrl);
  });

  test("in Temporal, every timer and activity of that join has a summary", async (t) => {
    const { address, namespace } = cluster.view.temporal;
    const connection = await Connection.connect({ address });
    t.after(() => connection.close());
    const { workflow } = new TemporalClient({ connection, namespace });
    const summaries: string[] = [];
    for (const id of ["coordinator", `replica/${(await members()).at(-1).id}`]) {
      const events = await eventsOf(workflow, `epoxy/default/${id}`);
      for (const event of events.filter(
        (each) => each.timerStartedEventAttributes || each.activityTaskScheduledEventAttributes,
      )) {
        assert.ok(event.userMetadata?.summary, `event ${event.eventId} of ${id}`);
        summaries.push(JSON.parse(Buffer.from(event.userMetadata.summary.data).toString()));
      }
    }
    for (const start of [
      "idle until the next change",
      "wait for the snapshot transfer to lima",
      "change the voters to dc-1, dc-2, dc-3, lima",
    ])
      assert.ok(
        summaries.some((summary) => summary.startsWith(start)),
        `${start}: ${[...new Set(summaries)].join("; ")}`,
      );
  });

  test("a datacenter that has lost its data rejoins under a new id", async (t) => {
    const lostId = (await members()).at(-1).id;
    await emptyLima();
    const shown = await open(t);
    await shown.sees("Lost its data");
    await shown.press("Rejoin lima");
    await checkUntil(shown);
    await shown.checkLooks("datacenters-rejoin");
    await shown.confirm("Rejoin");
    await seesSettled(shown, 4);
    assert.deepEqual(
      (await members()).slice(3).map(({ id, name }) => [id, name]),
      [[lostId + 1, "lima"]],
    );
  });

  test("a datacenter is removed after its name is typed", async (t) => {
    const shown = await open(t);
    await shown.press("Remove lima");
    await shown.sees("to confirm");
    await shown.page.reload();
    await shown.sees("3 of 3 voters available", "dialog");
    assert.equal(await shown.page.$eval("dialog [type=submit]", (button) => button.disabled), true);
    await shown.fill("Type lima to confirm", "lima");
    await shown.confirm("Remove lima");
    await seesSettled(shown, 3);
    assert.deepEqual(await names(), ["dc-1", "dc-2", "dc-3"]);
  });

  test("removals warn of a lower tolerance and of a lost quorum, and a dead datacenter is replaced", async (t) => {
    const emptied = emptyLima();
    const shown = await open(t);
    await shown.press("Remove dc-2");
    await shown.sees("lowers the fault tolerance", "dialog");
    cluster.signal("SIGKILL", 3);
    await shown.sees("would lose the quorum", "dialog");
    await shown.checkLooks("datacenters-remove");
    await shown.press("Cancel");
    await emptied;
    await shown.press("Replace dc-3");
    await enter(shown, "lima", lima.peerUrl);
    await checkUntil(shown);
    await shown.sees("Tolerates 1 failure", "dialog");
    await shown.confirm("Replace");
    await seesSettled(shown, 3);
    assert.deepEqual(await names(), ["dc-1", "dc-2", "lima"]);
    shown.assertNoComplaints();
  });
});

import { test } from "node:test";
import { noBrowser } from "../support/browser.ts";
import { openConsole } from "../support/console-page.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { until } from "../support/wait.ts";

test("the console signs in and shows folders, values and deleted keys without a quorum", {
  skip: noBrowser,
}, async (t) => {
  const { cluster, replicas, places } = await servedCluster(t);
  for (const name of ["ada", "eve"]) await cluster.propose(1, set(`grants/${name}`, "allowed"));
  await cluster.propose(1, { kind: "delete", key: "grants/eve" });
  cluster.isolate(1);
  await until("the quorum is lost", () => !replicas[0].report().quorum);
  const shown = await openConsole(t, places[0].apiUrl, "#/keys", { token: adminToken });
  await shown.sees("grants/");
  await shown.page.evaluate(`location.hash = "#/key?key=grants%2Fada"`);
  await shown.sees("allowed");
  await shown.page.evaluate(`location.hash = "#/key?key=grants%2Feve"`);
  await shown.sees("This key was deleted");
});

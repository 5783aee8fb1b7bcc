/** The console on keys that the Consul gateway has stored (spec/CONSUL.md steps 1 and 2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toWire } from "../../../../epoxy-client/src/core/bytes.ts";
import { encodeConsulValue } from "../../../../lib/input/consul-value.ts";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { servedCluster } from "../../../support/served-cluster.ts";

const first = "11111111-2222-3333-4444-555555555555";
const second = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee";
const FLAGS = 3304740253564472344n;
const stored = (text: string, flags: bigint, lockIndex: number, session: string | null) =>
  toWire(encodeConsulValue({ value: Buffer.from(text), flags, lockIndex, session }));

test("the console shows Consul's flags and lock, keeps the current holder, and copies no lock", {
  skip: noBrowser,
}, async (t) => {
  const [{ apiUrl }] = (await servedCluster(t, { tokens: [] })).places;
  const client = clientAt(t, apiUrl);
  const assertStored = async (value) => assert.deepEqual((await client.get("leader")).value, value);
  const record = ".consul/locks/leader";
  await client.put(record, "{}");
  await client.put("leader", stored("zürich", FLAGS, 1, first));
  const shown = await openConsole(t, apiUrl, "#/keys");
  const { page } = shown;
  const go = (hash: string) => page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  await shown.sees(`flags ${FLAGS}, locked by session ${first}`, ".key-table");

  await page.evaluate(
    `URL.createObjectURL = (blob) => { globalThis.saved = blob; return ""; }; HTMLAnchorElement.prototype.click = () => {}`,
  );
  await shown.press("Export");
  await shown.confirm("Download", "The Consul locks of 1 key are not copied");
  assert.deepEqual(JSON.parse((await page.evaluate("saved.text()")).split("\n")[1]), {
    key: "leader",
    value: stored("zürich", FLAGS, 1, null),
  });
  await shown.checkLooks("consul-keys");

  await go("#/leases?lock=leader");
  await shown.sees(`Held by session ${first}`);
  await go("#/key?key=leader");
  await shown.sees("zürich", ".key-value");
  await shown.press("Edit");
  await (await page.waitForSelector(".editor >>> .cm-content")).focus();
  await page.keyboard.press("End");
  await page.keyboard.type("-2");
  await shown.press("Review and save");
  await shown.sees(`flags stay ${FLAGS}, and the key stays locked by session ${first}`, "dialog");
  // The lock passes on during the review.
  await client.put(`.consul/sessions/${second}`, "{}");
  await client.put("leader", stored("paris", 7n, 2, second));
  await shown.confirm("Save", "Conflict.");
  await shown.confirm("Overwrite version 2");
  await assertStored(stored("zürich-2", 7n, 2, second));

  await shown.press("History", "link");
  await shown.sees(`paris\nConsul: flags 7, locked by session ${second}`, ".key-versions");
  await shown.checkLooks("consul-history");
  await shown.press("Restore version 1");
  await shown.sees(`flags change from 7 to ${FLAGS}`, "dialog");
  await shown.confirm("Restore");
  await assertStored(stored("zürich", FLAGS, 2, second));

  await go("#/changes");
  await shown.sees("Live", "main .card");
  for (const key of [record, "leader"]) await client.delete(key);
  await shown.sees(`zürich\nConsul: flags ${FLAGS}, locked by session ${second}`, ".change-table");
  assert.ok(!(await shown.buttons()).includes(`Undelete ${record}`));
  await shown.checkLooks("consul-changes");
  await shown.press("Undelete leader");
  await shown.confirm("Undelete");
  await assertStored(stored("zürich", FLAGS, 0, null));

  await go(`#/key?key=${record}&tab=history`);
  await shown.find("button", "View version 1").wait();
  assert.ok(!(await shown.buttons()).includes("Restore version 1"));
});

/** The console's search in values, and its check of JSON. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { noBrowser } from "../../../support/browser.ts";
import { clientAt } from "../../../support/console-client.ts";
import { openConsole } from "../../../support/console-page.ts";
import { cluster } from "../cluster.ts";

describe("the console's values", { skip: noBrowser }, () => {
  test("a search finds the keys whose value contains the text, in all pages", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    for (let at = 0; at < 1_500; at += 500)
      await client.propose(
        Array.from({ length: 500 }, (_, i) => ({
          kind: "set",
          key: `hosts/${at + i}`,
          value: `db${at + i}.example`,
        })),
      );
    const shown = await openConsole(t, cluster.api(1).url, "#/keys?prefix=hosts/");
    await shown.fill("Search in", "values", "combobox");
    await shown.fill("Part of a value", "b999.", "searchbox");
    await shown.press("Search");
    await shown.sees("Found 1 key among 1,500 values.");
    await shown.sees("999", "table");
    await shown.checkLooks("keys-value-search");
  });

  test("the editor warns before it saves broken JSON over valid JSON, and only then", async (t) => {
    const client = clientAt(t, cluster.api(1).url);
    await client.put("checked.json", '{"a":1}');
    const shown = await openConsole(t, cluster.api(1).url, "#/key?key=checked.json");
    const review = async (text) => {
      await shown.press("Edit");
      await shown.find("textbox", "Value").click();
      await shown.page.keyboard.down("Control");
      await shown.page.keyboard.press("a");
      await shown.page.keyboard.up("Control");
      await shown.page.keyboard.sendCharacter(text);
      await shown.press("Review and save");
      await shown.sees("The value is written only if");
    };
    await review('{"a":2}');
    await shown.seesNo("not valid JSON");
    await shown.confirm("Save");
    await shown.sees('"a"');
    await review('{"a":2,}');
    await shown.sees("The new value is not valid JSON");
    await shown.checkLooks("key-broken-json");
    assert.equal((await client.get("checked.json")).value, '{"a":2}');
    await shown.confirm("Save anyway");
    await review("{");
    await shown.seesNo("not valid JSON");
  });
});

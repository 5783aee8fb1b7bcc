/** A chart cannot read files outside its folder, and npm packs no symbolic links. So the chart has copies, which must stay equal. */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { textOf } from "../../support/doc-blocks.ts";

const chart = "deploy/helm/epoxy";

for (const original of [
  "deploy/backup/backup.sh",
  "deploy/redis/redis.conf",
  "deploy/redis/users.acl",
  "deploy/redis/trim-aof.sh",
  "deploy/prometheus/alerts.yml",
]) {
  test(`the chart has a copy of ${original}`, () => {
    assert.ok(textOf(`${chart}/files/${basename(original)}`) === textOf(original), `it is outdated: cp ${original} ${chart}/files/`);
  });
}

test("the chart has the version of the package", () => {
  const { version, appVersion } = parse(textOf(`${chart}/Chart.yaml`));
  const expected = JSON.parse(textOf("package.json")).version;
  assert.deepEqual([version, appVersion], [expected, expected]);
});

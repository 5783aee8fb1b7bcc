/**
 * A chart cannot read files outside its folder, and npm packs no symbolic links. So the chart has
 * copies, which must stay equal.
 */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { test } from "node:test";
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
    assert.ok(
      textOf(`${chart}/files/${basename(original)}`) === textOf(original),
      `it is outdated: cp ${original} ${chart}/files/`,
    );
  });
}

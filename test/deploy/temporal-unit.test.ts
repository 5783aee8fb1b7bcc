/** The unit of the bundled Temporal. The release step `guides` runs it under systemd. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporalVersion } from "../../scripts/setup/programs.mjs";
import { repository, textOf } from "../support/doc-blocks.ts";

const NAME = "epoxy-temporal.service";
const unit = textOf(`deploy/systemd/${NAME}`);

test("no other unit starts Temporal, so an installation keeps its own after an upgrade", () => {
  const others = readdirSync(join(repository, "deploy/systemd")).filter(
    (name) => /\.(service|timer)$/.test(name) && name !== NAME,
  );
  assert.ok(others.includes("epoxy.service"));
  for (const name of others)
    assert.doesNotMatch(textOf(`deploy/systemd/${name}`), /^\w+=.*epoxy-temporal/m, name);
});

test("Temporal listens on loopback, at the address in the guide's settings", () => {
  const [, ip, port] = /^ExecStart=.* --ip (\S+) --port (\d+) /m.exec(unit) ?? [];
  assert.equal(ip, "127.0.0.1");
  assert.ok(textOf("docs/operating/install.md").includes(`"temporal": "${ip}:${port}"`));
});

test("the guide installs the Temporal CLI that the set-up pins", () => {
  const guide = textOf("docs/operating/install.md");
  assert.ok(guide.includes(`/releases/tag/v${temporalVersion})`));
  assert.ok(guide.includes(`temporal_cli_${temporalVersion}_linux_amd64.tar.gz`));
});

test("Temporal has the sandbox of Epoxy's own unit", () => {
  const sandboxOf = (text: string) => text.match(/^(NoNew|Protect|Private)\w+=.*$/gm);
  assert.deepEqual(sandboxOf(unit), sandboxOf(textOf("deploy/systemd/epoxy.service")));
});

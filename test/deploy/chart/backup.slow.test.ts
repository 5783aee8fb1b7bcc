/** The script of the chart's CronJob, with the real command. */
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { launcher } from "../../../cli/package-root.ts";
import { freeUrl } from "../../cli/api-stub.ts";
import { laggingCluster, runAt } from "../../cli/lagging-cluster.ts";
import { textOf } from "../../support/doc-blocks.ts";
import { adminToken, servedCluster } from "../../support/served-cluster.ts";

const script = `epoxy() { exec "$NODE" "$LAUNCHER" "$@"; }\n${textOf("deploy/helm/epoxy/files/backup.sh")}`;
const envOf = (url: string) => ({
  ...process.env,
  NODE: process.execPath,
  LAUNCHER: launcher,
  EPOXY_API: url,
  EPOXY_TOKEN: adminToken,
});
const nameOf = (year: number) => `epoxy-${year}0101T000000Z.backup`;

test("the scheduled backup", async (t) => {
  const { folder, healthy, behind } = await laggingCluster(t);
  const at = (...names: string[]) => join(folder, ...names);
  const files = (...names: string[]) =>
    readdirSync(at(...names))
      .filter((name) => name !== "stale")
      .sort();
  const run = (url: string, keep: number) => {
    const env = envOf(url);
    return new Promise((resolve) =>
      execFile("sh", ["-c", script, "backup", folder, `${keep}`], { env }, (error) =>
        resolve(error?.code ?? 0),
      ),
    );
  };
  const restoreAsInGuide = () => {
    const [, command] = /exec epoxy-restored-0 -- sh -c '([^']*)'/.exec(
      textOf("docs/operating/kubernetes.md"),
    );
    return spawnSync(
      "sh",
      ["-c", `epoxy() { echo "$@"; }\n${command.replace("/backup/default/paris", folder)}`],
      { encoding: "utf8" },
    );
  };
  const old = [2001, 2002, 2003].map(nameOf);
  for (const name of old) await runAt([healthy], "backup", at(name));

  await t.test("deletes no backup if it fails, but the partial file of a killed run", async () => {
    writeFileSync(at(`${old[0]}.part`), "");
    utimesSync(at(`${old[0]}.part`), 0, 0);
    assert.deepEqual([await run(await freeUrl(), 1), files()], [4, old]);
  });

  await t.test("stops at SIGTERM, and leaves no partial backup to fill the volume", async (t) => {
    const stalled = createServer().listen(0, "127.0.0.1");
    t.after(() => stalled.close());
    await once(stalled, "listening");
    const env = envOf(`http://127.0.0.1:${stalled.address().port}`);
    const child = spawn("sh", ["-c", script, "backup", folder, "1"], { env });
    await once(stalled, "request");
    child.kill("SIGTERM");
    const [stderr] = await Promise.all([text(child.stderr), once(child, "exit")]);
    assert.doesNotMatch(stderr, /cannot reach/, "the download ran until its timeout");
    assert.deepEqual([child.exitCode, files()], [1, old]);
  });

  await t.test(
    "keeps only the newest incomplete backup, apart from the good ones, and fails",
    async () => {
      mkdirSync(at("stale"));
      await runAt([behind], "backup", at("stale", old[0]), "--incomplete");
      assert.deepEqual([await run(behind, 2), files(), files("stale").length], [1, old, 1]);
      assert.notEqual(files("stale")[0], old[0]);
      assert.equal(restoreAsInGuide().stdout, `restore ${old[2]}\n`);
    },
  );

  await t.test(
    "keeps an earlier incomplete backup that has more keys than the new one",
    async () => {
      await runAt([healthy], "backup", at("stale", old[0]), "--incomplete");
      assert.deepEqual([await run(behind, 2), files("stale").length], [1, 2]);
      assert.equal(files("stale")[0], old[0]);
    },
  );

  await t.test(
    "keeps the newest backups, and neither counts, deletes nor restores manual ones",
    async () => {
      const manual = [
        "epoxy-0.3.0.backup",
        "epoxy-before-upgrade.backup",
        "epoxy-20050101T000000Z-copy.backup",
        "epoxy-download.part",
      ];
      for (const name of manual) {
        copyFileSync(at(old[0]), at(name));
        utimesSync(at(name), 0, 0);
      }
      assert.equal(restoreAsInGuide().stdout, `restore ${old[2]}\n`);
      assert.equal(await run(healthy, 2), 0);
      assert.deepEqual(
        manual.filter((name) => !files().includes(name)),
        [],
      );
      for (const name of manual) rmSync(at(name));
      assert.deepEqual([files().length, files()[0]], [2, old[2]]);
      renameSync(at(files()[1]), at(nameOf(2004)));
    },
  );

  await t.test(
    "never deletes another cluster's backups, even in overlapping runs, and the guide does not restore the empty one",
    async (t) => {
      const empty = (await servedCluster(t)).places[0].apiUrl;
      assert.deepEqual(await Promise.all([run(empty, 1), run(empty, 1)]), [0, 0]);
      assert.deepEqual(files().slice(0, 2), [2003, 2004].map(nameOf));
      const { status, stdout } = restoreAsInGuide();
      assert.equal(status, 1);
      assert.doesNotMatch(stdout, /^restore/m);
    },
  );
});

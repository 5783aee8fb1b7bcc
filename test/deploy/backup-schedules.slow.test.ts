/**
 * The commands of the systemd unit and the Compose service for backups, as processes.
 * chart/backup.slow.test.ts covers the rotation.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { launcher } from "../../cli/package-root.ts";
import { laggingCluster } from "../cli/lagging-cluster.ts";
import { begin } from "../cli/partial-backup.ts";
import { repository, textOf } from "../support/doc-blocks.ts";
import { adminToken } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

const unit = textOf("deploy/systemd/epoxy-backup.service");
const service = parse(textOf("deploy/compose/production.yaml")).services.backup;

test("the backup schedules", {
  skip: process.platform !== "linux" && "they need GNU coreutils",
}, async (t) => {
  const { folder, healthy, behind } = await laggingCluster(t);
  writeFileSync(
    join(folder, "epoxy"),
    `#!/bin/sh\nexec "${process.execPath}" "${launcher}" "$@"\n`,
    { mode: 0o755 },
  );
  const backupsIn = (name: string) =>
    readdirSync(join(folder, name)).filter((file) => file.startsWith("epoxy-"));
  const start = (command: string, variables: object) => {
    const env = {
      PATH: `${folder}:${process.env.PATH}`,
      EPOXY_API: healthy,
      EPOXY_TOKEN: adminToken,
      ...variables,
    };
    const child = spawn("sh", ["-c", `exec ${command}`], { env, cwd: repository });
    t.after(() => child.kill());
    const run = { child, log: "", exitCode: once(child, "close").then(([code]) => code) };
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => (run.log += chunk));
    return run;
  };
  const local = (command: string) =>
    command.replace("/etc/epoxy/", "deploy/").replace("/var/lib/epoxy-backup", folder);
  const schedule = local(service.entrypoint.join(" "));
  const isHealthy = () =>
    spawnSync("sh", ["-c", local(service.healthcheck.test)], { env: { PATH: process.env.PATH } })
      .status === 0;
  const scheduleUntil = async (line: RegExp, variables = {}) => {
    const run = start(schedule, variables);
    await until(`${line}`, () => line.test(run.log) || run.child.exitCode !== null);
    run.child.kill();
    await until("the schedule has stopped", () => run.child.exitCode !== null);
    assert.equal(await run.exitCode, 0, run.log);
    return run.log;
  };

  await t.test(
    "systemd: the unit has a deadline, takes a backup, and refuses an invalid count",
    async () => {
      assert.match(unit, /^TimeoutStartSec=6h$/m);
      const command = /^ExecStart=(.*)/m.exec(unit)[1].replace("/opt/epoxy/", "");
      const run = (keep: string) =>
        start(command, { BACKUP_FOLDER: join(folder, "unit"), BACKUP_KEEP: keep }).exitCode;
      assert.equal(await run(/BACKUP_KEEP=(.*)/.exec(unit)[1]), 0);
      for (const keep of ["0", "all", "-1", ""]) assert.equal(await run(keep), 2, keep);
      assert.equal(backupsIn("unit").length, 1);
    },
  );

  await t.test("Compose: invalid settings are refused", async () => {
    for (const variables of [
      { BACKUP_KEEP: "all" },
      { BACKUP_INTERVAL_SECONDS: "1d" },
      { BACKUP_DEADLINE_SECONDS: "0" },
    ])
      assert.equal(await start(schedule, variables).exitCode, 2);
    assert.ok(!existsSync(join(folder, "default")));
  });

  await t.test("Compose: a run that hangs is stopped at its deadline, and retried", async (t) => {
    const { url } = await begin(t, () => {});
    await scheduleUntil(/(took longer.*){2}/s, {
      EPOXY_API: url,
      BACKUP_DEADLINE_SECONDS: "1",
      BACKUP_INTERVAL_SECONDS: "1",
    });
    assert.deepEqual([backupsIn("default"), isHealthy()], [[], true]);
  });

  await t.test(
    "Compose: a stale backup is kept apart, and lasting failures make the container unhealthy",
    async () => {
      utimesSync(join(folder, "default", ".failing"), 0, 0);
      await scheduleUntil(/has failed \(exit code 1\)/, { EPOXY_API: behind });
      assert.deepEqual(
        [backupsIn("default"), backupsIn("default/stale").length, isHealthy()],
        [[], 1, false],
      );
    },
  );

  await t.test(
    "Compose: a backup is due after a day and makes it healthy, and a restart takes no extra one",
    async () => {
      const stamp = join(folder, "default", ".succeeded");
      const yesterday = new Date(Date.now() - 86_400_000);
      writeFileSync(stamp, "");
      utimesSync(stamp, yesterday, yesterday);
      await scheduleUntil(/next backup/);
      assert.deepEqual([backupsIn("default").length, isHealthy()], [1, true]);
      assert.doesNotMatch(await scheduleUntil(/next backup/), /Saved/);
    },
  );

  await t.test("a stop ends a child that has lost the first signal", async () => {
    // A real child loses a signal only between fork and exec, which a test cannot time.
    const programs = join(folder, "deaf");
    mkdirSync(programs);
    const deaf = `#!/bin/sh
case $1 in 0.*) exec /bin/sleep "$1"; esac
trap 'trap - TERM' TERM
echo waiting
while kill -0 ${process.pid}; do /bin/sleep 0.1; done
`;
    for (const name of ["sleep", "epoxy"])
      writeFileSync(join(programs, name), deaf, { mode: 0o755 });
    const PATH = `${programs}:${process.env.PATH}`;
    await scheduleUntil(/waiting/, { PATH });

    const run = start(`sh deploy/backup/backup.sh ${folder}/stopped 1`, { PATH });
    await until("the backup has started", () => /waiting/.test(run.log));
    run.child.kill();
    await until("the backup has stopped", () => run.child.exitCode !== null);
    assert.deepEqual([await run.exitCode, backupsIn("stopped")], [1, []]);
  });
});

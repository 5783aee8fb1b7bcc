/** The schedule of the part `width`, for one number of keys. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inTurn } from "../paired/rounds.ts";
import type { Scope } from "../paired/run.ts";
import type { Candidate } from "./candidate.ts";
import { startLineProcess } from "./line-process.ts";
import { type Sitting, warmUp } from "./parts.ts";
import { type Build, findEtcdctl, installPython, launcherOf, type Programs } from "./programs.ts";
import { nameOf } from "./results.ts";
import {
  type Command,
  type CommandUse,
  importKeys,
  type Subject,
  type WidthRow,
  widthStages,
} from "./width-rows.ts";
import { onMachine } from "./workloads.ts";

/** @param sitting its clusters must be new, so that they have only these keys */
export async function measureWidth(
  scope: Scope,
  sitting: Sitting,
  programs: Programs,
  keys: number,
): Promise<void> {
  const { settings } = sitting;
  const subjects = await subjectsOf(scope, sitting, programs, keys);
  for (const subject of subjects)
    await subject.candidate.takeTurn(0, async () => void (await importKeys(subject)));
  for (const stage of Object.values<readonly WidthRow[]>(widthStages)) {
    const rows = stage.filter(({ id }) => settings.rows.includes(id));
    for (let round = 0; rows.length > 0 && round < settings.pairs; round++) {
      for (const subject of inTurn(subjects, round)) {
        const { candidate } = subject;
        await candidate.takeTurn(0, async () => {
          if (round === 0 && stage === widthStages.writes)
            await warmUp(sitting, "width", candidate, [onMachine.writes64, onMachine.single]);
          // The first import has been the warm-up of the others.
          if (round === 0 && stage !== widthStages.imports)
            for (const row of rows.filter(({ id }) => !isWarmedByAnother(id, rows)))
              await row.measure(subject);
          for (const row of rows) await measureRow(sitting, subject, row, round);
        });
      }
    }
  }
}

/** The row `count` warms up `count-delay`, and so on. */
function isWarmedByAnother(id: string, rows: readonly WidthRow[]): boolean {
  return rows.some((other) => `${other.id}-delay` === id);
}

async function measureRow(
  { results, save, progress }: Sitting,
  subject: Subject,
  row: WidthRow,
  round: number,
): Promise<void> {
  const { candidate, keys } = subject;
  await candidate.untilIdle();
  const measured = Object.entries(await row.measure(subject))
    .filter(([name, figure]) => name in row.figures && Number.isFinite(figure))
    .map(([name, figure]) => [name, Number(figure.toFixed(4))] as const);
  const figures = Object.fromEntries(measured);
  results.width = [
    ...(results.width ?? []),
    { row: row.id, keys, candidate: candidate.id, round, figures },
  ];
  save();
  const turn = `width, ${keys} keys, round ${round + 1}, ${nameOf(results, candidate.id)}`;
  progress(`${turn}, ${row.id}: ${JSON.stringify(figures)}`);
}

async function subjectsOf(
  scope: Scope,
  { candidates, settings, results }: Sitting,
  programs: Programs,
  keys: number,
): Promise<Subject[]> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-width-"));
  scope.defer(() => rmSync(folder, { recursive: true, force: true }));
  const commands = startLineProcess<Command, CommandUse>(scope, "a command", [
    programs.goTool,
    "command",
  ]);

  async function programsOf({ id, cluster }: Candidate) {
    const [endpoint = ""] = cluster.endpoints;
    if (id === "etcd") {
      const etcdctl = await findEtcdctl(programs.etcd, scope.signal);
      const cli = [etcdctl, `--endpoints=${endpoint}`, "--command-timeout=10m"];
      return { cli, importer: [programs.goTool, "import", endpoint], python: null };
    }
    const build = programs[id] as Build;
    const cli = [process.execPath, launcherOf(build), `--api=${endpoint}`];
    const python = settings.rows.includes("python")
      ? await installPython(build, scope.signal)
      : null;
    return { cli, importer: [...cli, "import"], python };
  }

  const subjects: Subject[] = [];
  for (const candidate of candidates) {
    subjects.push({
      candidate,
      ...(await programsOf(candidate)),
      keys,
      seconds: settings.seconds,
      folder,
      // Without this process's environment, whose variables may be settings of the commands.
      runCommand: ({ env = [], ...command }) =>
        commands.call({ ...command, env: [`HOME=${folder}`, `TMPDIR=${folder}`, ...env] }),
      async runLoad(workload, length) {
        const measured = await candidate.run(workload, length);
        if (measured.failed > 0)
          results.incidents.push(
            `${nameOf(results, candidate.id)}, ${workload.operation}: ${measured.failed} requests were retried (${measured.firstError})`,
          );
        return measured;
      },
    });
  }
  return subjects;
}

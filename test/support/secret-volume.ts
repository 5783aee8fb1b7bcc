/** A process whose settings come from a Secret volume of Kubernetes. */
import { mkdtempSync, readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { TestContext } from "node:test";
import { pino } from "pino";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import type { Environment } from "../../server/settings/sources.ts";
import type { Files } from "./certificates.ts";
import { useSteadyTimeouts } from "./steady-server.ts";

/**
 * Each file has the name of the variable that points to it. `update` swaps the symlink `..data`, as
 * the kubelet does.
 */
export function secretVolume(t: TestContext, first: Files) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const data = join(folder, "..data");
  let current: Files = {};
  const publish = (files: Files, link: string) => {
    current = files;
    const version = mkdtempSync(join(folder, "..version"));
    for (const [name, content] of Object.entries(files))
      writeFileSync(join(version, name), content);
    symlinkSync(basename(version), link);
  };
  publish(first, data);
  for (const name of Object.keys(first)) symlinkSync(join("..data", name), join(folder, name));
  return {
    environment: Object.fromEntries(Object.keys(first).map((name) => [name, join(folder, name)])),
    /** null removes a file. */
    update(change: Readonly<Record<string, Files[string] | null>>): void {
      const old = readlinkSync(data);
      const files = Object.entries({ ...current, ...change }).flatMap(([name, content]) =>
        content === null ? [] : [[name, content]],
      );
      publish(Object.fromEntries(files), `${data}_tmp`);
      renameSync(`${data}_tmp`, data);
      rmSync(join(folder, old), { recursive: true });
    },
  };
}

/** Without `pollMs`, it reloads only in `reload`, which returns the problems of the settings. */
export function followVolume(
  t: TestContext,
  files: Files,
  variables: Environment = {},
  pollMs = 3_600_000,
) {
  useSteadyTimeouts(t);
  const stop = new AbortController();
  t.after(() => stop.abort());
  const { environment, update } = secretVolume(t, files);
  const lines: string[] = [];
  const log = pino({ base: null }, { write: (line) => void lines.push(line) });
  const again = () => loadSettings({ flags: {}, environment: { ...environment, ...variables } });
  const settings = again();
  const live = followSettings({ settings, again, log, pollMs, signal: stop.signal });
  const reload = (change: Parameters<typeof update>[0]): Promise<string[]> => {
    update(change);
    process.emit("SIGHUP");
    return live.settingsProblems();
  };
  return { settings, live, update, reload, logged: () => lines.join("") };
}

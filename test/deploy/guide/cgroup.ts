/**
 * A cgroup for each machine, below that of this process. systemd tracks and kills a service by its
 * cgroup, so machines that shared one would take each other's services for their own.
 */
import { existsSync, readdirSync, readFileSync, rmdirSync } from "node:fs";
import { join } from "node:path";

export type Cgroup = {
  /** A shell command that creates the cgroup and moves the shell into it. */
  readonly enter: string;
  /** Its processes must have exited. */
  remove(): void;
};

export function createCgroup(name: string): Cgroup {
  const folders = ownCgroups().map((parent) => join(parent, name));
  return {
    enter: folders
      .map((folder) => `mkdir -p '${folder}' && echo $$ > '${folder}/cgroup.procs'`)
      .join(" && "),
    remove: () => folders.forEach(removeTree),
  };
}

/**
 * In the hierarchies that systemd tracks processes in: the unified one, and on a hybrid system also
 * its named one.
 */
function ownCgroups(): string[] {
  const own = readFileSync("/proc/self/cgroup", "utf8");
  const [unified, named] = [/^0::(.*)$/m, /^\d+:name=systemd:(.*)$/m].map(
    (pattern) => pattern.exec(own)?.[1],
  );
  const hierarchies = [
    ["/sys/fs/cgroup", unified],
    ["/sys/fs/cgroup/unified", unified],
    ["/sys/fs/cgroup/systemd", named],
  ] as const;
  return hierarchies.flatMap(([mount, path]) =>
    path !== undefined && existsSync(join(mount, "cgroup.procs")) ? [join(mount, path)] : [],
  );
}

function removeTree(folder: string): void {
  for (const entry of readdirSync(folder, { withFileTypes: true }))
    if (entry.isDirectory()) removeTree(join(folder, entry.name));
  rmdirSync(folder);
}

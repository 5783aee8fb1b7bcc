/** Maps the users of a user namespace to users of the host that have no privileges there. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { isRoot } from "../../../scripts/tools.mjs";

const idCount = 65_536;
/**
 * If root runs the tests, this user becomes the namespace's root. With the host's root in that
 * role, the kubelet would change the host's kernel parameters. The range lies above those that
 * useradd and systemd allocate.
 */
export const idForRoot = 1_900_000_000;

/** The host's user and group that are root in the namespace. */
export function namespaceOwner(): { uid: number; gid: number } {
  return isRoot() ? { uid: idForRoot, gid: idForRoot } : userInfo();
}

export function mapIds(pid: number): void {
  for (const kind of ["uid", "gid"] as const) {
    const owner = namespaceOwner()[kind];
    if (isRoot()) writeFileSync(`/proc/${pid}/${kind}_map`, `0 ${owner} ${idCount}\n`);
    else
      execFileSync(
        `new${kind}map`,
        [pid, 0, owner, 1, 1, firstSubordinateId(`/etc/sub${kind}`), idCount - 1].map(String),
      );
  }
}

function firstSubordinateId(file: string): string {
  const { username, uid } = userInfo();
  const ranges = (existsSync(file) ? readFileSync(file, "utf8") : "")
    .split("\n")
    .map((line) => line.split(":"));
  const first = ranges.find(
    ([user, , count]) => (user === username || user === `${uid}`) && Number(count) >= idCount - 1,
  )?.[1];
  if (first === undefined)
    throw new Error(
      `${file} gives ${username} no range of ${idCount} ids: add one, as subuid(5) describes`,
    );
  return first;
}

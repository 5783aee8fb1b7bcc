/**
 * The package as others get it: packed, and unpacked beside its declared dependencies alone.
 * The release step `install` has npm do it all.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { describeInstalled, root } from "../support/installed-package.ts";
import { npmPack } from "../support/npm-pack.ts";

describeInstalled("the packed package", (folder) => {
  const modules = join(folder, "node_modules");
  mkdirSync(join(modules, "epoxy"), { recursive: true });
  execFileSync("tar", [
    "-xzf",
    npmPack(root, folder),
    "-C",
    join(modules, "epoxy"),
    "--strip-components=1",
  ]);
  const [packedLock, lock] = [join(modules, "epoxy"), root].map((each) =>
    readFileSync(join(each, "package-lock.json")),
  );
  assert.ok(packedLock.equals(lock), "the archive has the lock file, for `npm ci`");
  const { dependencies } = JSON.parse(
    readFileSync(join(modules, "epoxy", "package.json"), "utf8"),
  ) as {
    dependencies: Record<string, string>;
  };
  for (const name of [...Object.keys(dependencies), "@types/node"]) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, "node_modules", name), join(modules, name));
  }
});

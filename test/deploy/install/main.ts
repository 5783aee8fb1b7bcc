/**
 * The release step `install`: both packages as npm installs them from a tarball and from a git URL,
 * in empty projects. Needs the registry.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import "./fresh-clone.ts";
import "./npm-versions.ts";
import { describeClientPackage, packageFolder } from "../../support/client-package.ts";
import { describeInstalled, root } from "../../support/installed-package.ts";
import { npmPack } from "../../support/npm-pack.ts";

const npm = (cwd: string, ...words: string[]) =>
  execFileSync("npm", words, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });

/** Packs the package in `from`, and installs the tarball into the project in `folder`. */
function installTarball(from: string, folder: string, ...others: readonly string[]): void {
  const tarballs = mkdtempSync(join(tmpdir(), "epoxy-tarball-"));
  try {
    npm(folder, "install", "--no-audit", "--no-fund", npmPack(from, tarballs), ...others);
  } finally {
    rmSync(tarballs, { recursive: true, force: true });
  }
}
const gitUrl = `git+${pathToFileURL(root).href}`;

describeClientPackage("the client installed from a tarball", (folder) =>
  installTarball(packageFolder, folder),
);

describeClientPackage("the client installed from a git URL", (folder) => {
  // Without the whole hash of a commit, npm 11 forgets the folder and installs `epoxy`.
  const commit = execFileSync("git", ["rev-parse", "HEAD"], { cwd: root, encoding: "utf8" }).trim();
  npm(
    folder,
    "install",
    "--no-audit",
    "--no-fund",
    "--allow-git=root",
    `${gitUrl}#${commit}::path:epoxy-client`,
  );
});

describeInstalled("installed from a tarball", (folder) =>
  installTarball(root, folder, "@types/node"),
);

describeInstalled("installed from a git URL", (folder) => {
  npm(folder, "install", "--no-audit", "--no-fund", "--allow-git=root", gitUrl, "@types/node");
});

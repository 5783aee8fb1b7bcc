// Builds a program from its source with Go.
import { basename, join } from "node:path";
import { onPath, outputOf } from "../tools.mjs";
import { publish, withScratchFolder } from "./cache.mjs";
import { run } from "./run.mjs";

const goMinorMin = 25;

/**
 * @param {import("./run.mjs").Job} job
 * @param {string} title the program's name in messages
 * @param {string} goPackage with its version
 */
export async function buildWithGo(job, title, goPackage) {
  const go = onPath("go") ?? onPath("go", "/usr/local/go/bin:/opt/homebrew/bin");
  const minor =
    go === null ? 0 : Number(/go1\.(\d+)/.exec(outputOf(go, "version") ?? "")?.[1] ?? 0);
  if (go === null || minor < goMinorMin)
    throw new Error(`Go 1.${goMinorMin} or newer is not installed`);
  job.progress.announce(`Building ${title} with Go. This takes 3 to 5 minutes, once.`);
  await withScratchFolder(async (folder) => {
    // Go makes its downloads read-only unless it gets -modcacherw, and the folder could not be
    // removed. Without cgo, as in the official binaries, the program also runs for a user id that
    // has no name.
    await run(job, [go, "install", "-modcacherw", goPackage], {
      GOBIN: folder,
      GOPATH: join(folder, "go"),
      CGO_ENABLED: "0",
    });
    publish(join(folder, basename(goPackage).replace(/@.*/, "")));
  });
}

// Makes the archive of the manual's site, which is a file of the release.
import { cpSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { run } from "../setup/run.mjs";

/** Opened as files, the pages lack their styles and their search. */
const README = `This is the manual of Epoxy as a site. It needs a web server, so run this command in
this folder, and then open http://127.0.0.1:4173/:

python3 -m http.server --bind 127.0.0.1 4173
`;

/**
 * @param {Pick<import("./files.mjs").Build, "job" | "scratch" | "files">} build
 * @param {string} site the folder of the built site
 */
export async function packManual({ job, scratch, files }, site) {
  const name = basename(files.manual, ".tgz");
  cpSync(site, join(scratch, name), { recursive: true });
  writeFileSync(join(scratch, name, "README.txt"), README);
  await run(job, ["tar", "-czf", files.manual, "-C", scratch, name]);
}

// Looks up what an OCI registry has.
import { spawnSync } from "node:child_process";

/**
 * Some registries deny the read of a repository that does not exist yet. If it does exist, they
 * deny the upload too.
 */
const ABSENT = /(manifest|name) unknown|denied|\b40[34]\b/i;

/**
 * @param {string} name an image or a chart, with its tag
 * @returns {string | null} null if it is not published
 * @throws {Error} if the registry does not say, since an upload could then replace another build
 */
export function manifestOf(name) {
  const { status, stdout, stderr } = spawnSync("skopeo", ["inspect", "--raw", `docker://${name}`], {
    encoding: "utf8",
    timeout: 60_000,
  });
  if (status === 0) return stdout;
  if (ABSENT.test(stderr.replaceAll(name, ""))) return null;
  throw new Error(
    `the registry did not say whether ${name} is published, so nothing was uploaded. Run the command again.\n${stderr}`,
  );
}

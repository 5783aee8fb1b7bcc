// Runs after `npm pack`, and adds package-lock.json to the archive.
import { resolve } from "node:path";
import { addLock } from "./release/add-lock.mjs";

const { env } = process;
// `npm publish` and a dry run write no archive.
if (env["npm_command"] === "pack" && env["npm_config_dry_run"] !== "true") {
  const name = `${env["npm_package_name"]}-${env["npm_package_version"]}.tgz`;
  addLock(resolve(env["INIT_CWD"] ?? "", env["npm_config_pack_destination"] ?? "", name));
  console.error(
    `pack  added package-lock.json to ${name}. The checksums that npm prints are those without it.`,
  );
}

// Reads and writes the version in every file that names it.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const NUMBER = String.raw`(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)`;
/** @param {string} prefix a pattern for the text before the version */
const after = (prefix) => new RegExp(`(?<=${prefix})${NUMBER}`, "gm");
const inManifest = after(String.raw`"name": "epoxy(?:-client|-testing)?",\s+"version": "`);
/** Only a variable or a file name, so that remarks on older releases stay as they are. */
const inCommands = after(String.raw`\bVERSION=|\bepoxy-(?:client-|testing-|chart-)?`);

/** @type {Readonly<Record<string, RegExp>>} */
export const places = {
  "package.json": inManifest,
  "package-lock.json": inManifest,
  "epoxy-client/package.json": inManifest,
  "epoxy-testing/package.json": inManifest,
  "clients/python/pyproject.toml": after('^version = "'),
  "deploy/helm/epoxy/Chart.yaml": after("^(?:version|appVersion): "),
  "README.md": after("current release is "),
  "docs/typescript.md": inCommands,
  "docs/guides/testing.md": inCommands,
  "docs/operating/install.md": inCommands,
  "docs/operating/kubernetes.md": inCommands,
  "docs/operating/compose.md": inCommands,
  "docs/operating/members.md": new RegExp(`${inCommands.source}|${NUMBER}(?= stands for)`, "gm"),
};

/**
 * @param {string} root the checkout
 * @returns {string} the version of package.json
 * @throws {Error} if another file names another one
 */
export function readVersion(root) {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const stale = readPlaces(root).filter(({ text, pattern }) =>
    text.match(pattern)?.some((found) => found !== version),
  );
  if (stale.length === 0) return version;
  const files = stale.map(({ file }) => file).join(", ");
  throw new Error(
    `package.json has the version ${version}, but another one is in ${files}. Run: npm run set-version -- ${version}`,
  );
}

/**
 * @param {string} root the checkout
 * @param {string} version
 */
export function writeVersion(root, version) {
  if (!new RegExp(`^${NUMBER}$`).test(version))
    throw new Error(`"${version}" is not a version. Give three numbers, such as 1.2.3.`);
  for (const { file, text, pattern } of readPlaces(root))
    writeFileSync(join(root, file), text.replaceAll(pattern, version));
}

/** @param {string} root */
function readPlaces(root) {
  return Object.entries(places).map(([file, pattern]) => {
    const text = readFileSync(join(root, file), "utf8");
    if (text.match(pattern) === null)
      throw new Error(
        `${file} no longer names the version. Update the list in scripts/release/version.mjs.`,
      );
    return { file, text, pattern };
  });
}

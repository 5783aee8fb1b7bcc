/**
 * The release notes: the changelog's section for this version. A build without a tag may precede
 * that heading.
 *
 * @param {string} changelog
 * @param {string} version
 * @param {string | undefined} tag
 * @throws {Error} if the tag is that of another version, or there is no such section
 */
export function notesOf(changelog, version, tag) {
  if (tag !== undefined && tag !== `v${version}`) {
    throw new Error(
      `the tag is ${tag}, but the version is ${version}. Tag the commit v${version}, or run npm run set-version first.`,
    );
  }
  const sections = changelog.split(/^## /m).slice(1);
  const sectionOf = (/** @type {string} */ name) =>
    sections.find((section) => section.split(/\s/, 1)[0] === name);
  const section = sectionOf(version) ?? (tag === undefined ? sectionOf("Unreleased") : undefined);
  if (section === undefined)
    throw new Error(
      `CHANGELOG.md has no section for ${version}. Give it the heading "## ${version}".`,
    );
  return `${section.slice(section.indexOf("\n")).trim()}\n`;
}

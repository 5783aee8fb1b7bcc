// Derives the site's pages from the table of contents. Whatever a page links to becomes a page too,
// so that the site needs neither a checkout nor a network.
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { root } from "../setup/run.mjs";

const CONTENTS = "docs/README.md";
/** A code span is matched first, because it can contain what looks like a link. */
const CODE_OR_LINK = /`[^`\n]+`|\]\(([^()\s]+)\)/g;

/** The parts of the manual with their pages, whose paths are from the root of the checkout. */
export function readContents() {
  const [, ...parts] = readFileSync(join(root, CONTENTS), "utf8").split(/^## /m);
  return parts.map((part) => ({
    title: part.slice(0, part.indexOf("\n")),
    pages: [...part.matchAll(/^- \[([^[\]]+)\]\(([^()]+)\)/gm)].map(
      ([, title = "", link = ""]) => ({
        title,
        path: posix.join("docs", link),
      }),
    ),
  }));
}

/**
 * The path in the site, without its extension. A leading dot would hide a file from VitePress and
 * from web servers.
 *
 * @param {string} path of a file or a folder in the checkout
 */
export function routeOf(path) {
  return path === CONTENTS ? "/index" : `/${path.replace(/^\.|\.md$|\/$/g, "")}`;
}

/** @returns {Map<string, string | Buffer>} the pages and pictures for VitePress, by their paths */
export function siteSources() {
  const listed = readContents().flatMap(({ pages }) => pages.map(({ path }) => path));
  const sources = new Map();
  const paths = new Set([CONTENTS]);
  // The loop also visits the paths that it adds.
  for (const path of paths) {
    if (isPicture(path)) {
      sources.set(path, readFileSync(join(root, path)));
      continue;
    }
    const text = path.endsWith(".md") ? adaptPage(path, paths) : pageAbout(path);
    // The specification and the source would crowd the manual out of the search results.
    // After an unlisted page, VitePress offers the first page, which suits only the contents.
    const next = path === CONTENTS ? "" : "next: false\n";
    const head = listed.includes(path) ? "" : `---\nsearch: false\n${next}---\n`;
    sources.set(`${routeOf(path)}.md`, head + text);
  }
  return sources;
}

/**
 * Points a page's links to the site, and removes the words after a fence's language, which are
 * instructions for the tests.
 *
 * @param {string} path
 * @param {Set<string>} targets gets the paths that the page links to
 */
function adaptPage(path, targets) {
  /** @type {(match: string, href?: string) => string} */
  const adaptLink = (match, href = "") => {
    const [link = "", anchor] = href.split("#");
    if (link === "" || link.includes(":")) return match;
    const target = posix.join(posix.dirname(path), link);
    if (!existsSync(join(root, target)))
      throw new Error(`${path} links to ${link}, which does not exist. Correct the link.`);
    targets.add(target);
    if (isPicture(target)) return `](/${target})`;
    return `](${routeOf(target)}.html${anchor === undefined ? "" : `#${anchor}`})`;
  };
  let isCode = false;
  const lines = readFileSync(join(root, path), "utf8").split("\n");
  return lines
    .map((line) => {
      const [, fence, words] = /^( *```\w*)( .*)?$/.exec(line) ?? [];
      if (fence === undefined) return isCode ? line : line.replace(CODE_OR_LINK, adaptLink);
      isCode = !isCode;
      return words === " output" ? fence.replace("text", "output") : fence;
    })
    .join("\n");
}

/**
 * A page that shows a source file, or the names in a folder.
 *
 * @param {string} path
 */
function pageAbout(path) {
  const file = join(root, path);
  const [kind, text] = statSync(file).isDirectory()
    ? ["folder", readdirSync(file).sort().join("\n")]
    : ["file", readFileSync(file, "utf8").trimEnd()];
  const fence = "`".repeat(8);
  return `# ${path}\n\nThis ${kind} of the source repository contains:\n\n${fence}text\n${text}\n${fence}\n`;
}

/** @param {string} path */
function isPicture(path) {
  return /\.(svg|png)$/.test(path);
}

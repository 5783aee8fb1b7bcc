// The configuration of VitePress. The pages are written for GitHub, so it renders them alike.
import { readContents, routeOf } from "./pages.mjs";

/** @param {string} heading */
const githubAnchor = (heading) =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");

/**
 * @typedef {{ content: string, attrSet(name: string, value: string): void }} Token
 * @typedef {(tokens: Token[], index: number, options: object, env: object, renderer: {
 *   renderToken(tokens: Token[], index: number, options: object): string }) => string} Rule
 * @param {{ disable(rule: string): void, renderer: { rules: Record<string, Rule> } }} markdown
 */
function adaptRenderer(markdown) {
  // An address such as `host:100:1` is no emoji.
  markdown.disable("emoji");
  const { rules } = markdown.renderer;
  // Vue would evaluate `{{ }}` in text and in code spans.
  for (const [name, render] of Object.entries(rules)) {
    if (name === "text" || name === "code_inline")
      rules[name] = (...args) => render(...args).replaceAll("{{", "&#123;&#123;");
  }
  // CSS cannot select a cell by the length of its text, which is in the next token.
  rules["td_open"] = (tokens, index, options, _env, renderer) => {
    if ((tokens[index + 1]?.content.length ?? 0) > 40) tokens[index]?.attrSet("class", "sentence");
    return renderer.renderToken(tokens, index, options);
  };
}

/**
 * Drops stop words from the index and from queries. A section ranks higher for each word of a query
 * that it has, and as a prefix, "a" matches nearly everything. VitePress sends this function's
 * source to the browser, so it can use nothing outside itself.
 *
 * @param {string} term
 */
function processTerm(term) {
  const word = term.toLowerCase();
  const stopWords = "a an and are by do does for from how i in is it my of on or the to with";
  return stopWords.split(" ").includes(word) ? null : word;
}

export const config = {
  title: "Epoxy",
  description: "The manual of Epoxy, a geo-distributed, strongly consistent key-value store",
  // Without an icon, a browser requests /favicon.ico.
  head: [["link", { rel: "icon", href: "data:," }]],
  // pages.mjs has checked the links. VitePress would also refuse those to a local cluster.
  ignoreDeadLinks: true,
  metaChunk: true,
  markdown: {
    // Angle brackets and braces are text, as in `<name>`.
    html: false,
    attrs: { disable: true },
    config: adaptRenderer,
    anchor: { slugify: githubAnchor },
    // A grammar without patterns, so that the output of a command is labelled as such.
    languages: [{ name: "output", scopeName: "text.output", patterns: [], repository: {} }],
  },
  themeConfig: {
    sidebar: readContents().map(({ title, pages }, index) => ({
      text: title,
      collapsed: index > 0,
      items: pages.map(({ title, path }) => ({ text: title, link: `${routeOf(path)}.html` })),
    })),
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        miniSearch: {
          options: { processTerm },
          // The default allows a typo even in four letters, so that "lock" finds "look".
          searchOptions: { fuzzy: 0.1 },
        },
      },
    },
  },
};

/** Finds what a shell block must not contain, without running a shell. */

/** The script with `_` for each character that is quoted, escaped or in a here-document. */
export function maskQuoted(script: string): string {
  const mask = (text: string) => "_".repeat(text.length);
  return script
    .replaceAll(
      /(<<-?['"]?(\w+)['"]?.*\n)([\s\S]*?)^(?=\2$)/gm,
      (_, start, _name, body) => `${start}${mask(body)}`,
    )
    .replaceAll(/(?<=^|\s)#.*|'[^']*'|"(?:\\[\s\S]|[^"\\])*"|\\[\s\S]/g, (found) =>
      found.startsWith("#") ? found : mask(found),
    );
}

/** An interactive zsh passes a comment to the command as arguments. */
export function commentsOf(script: string): string[] {
  return maskQuoted(script).match(/(?<=^|\s)#.*/g) ?? [];
}

/**
 * Why an npx command is unsafe, or null. Without `--no`, npx downloads and runs any package of that
 * name if the project has none. But npx takes the word after `--no` for the value of that option,
 * and goes on to read options as its own, so `npx --no epoxy --version` prints npm's version.
 */
export function npxFault([name, first, second, third = ""]: readonly string[]): string | null {
  if (name !== "npx" || first === undefined) return null;
  if (first !== "--no") return "without --no, npx can download a stranger's package";
  return second !== "--" && third.startsWith("-")
    ? `npx would take ${third} for its own option: write npx --no -- ${second}`
    : null;
}

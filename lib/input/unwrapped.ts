/** Removes the line end that `echo` adds, and the quotes that `docker run --env-file` keeps. */
export function unwrapped(text: string): string {
  const trimmed = text.trim();
  return /^(["'])(.*)\1$/s.exec(trimmed)?.[2]?.trim() ?? trimmed;
}

/**
 * Strict mode, for usage errors that 0.1.0 accepted: an unknown or misleading option, or text with
 * a lone surrogate. `epoxy-client` throws for them. Existing programs that use `epoxy/client` may
 * contain one, so there it only logs a warning, once, and the call continues.
 */
const warnedMax = 1_000;
const warned = new Set<string>();

let isStrict = false;

export function setStrictMode(strict = true): void {
  isStrict = strict;
}

export function isStrictMode(): boolean {
  return isStrict;
}

/** @throws TypeError in strict mode */
export function reportMisuse(text: string): void {
  if (isStrict) throw new TypeError(text);
  if (warned.has(text) || warned.size >= warnedMax) return;
  warned.add(text);
  console.warn(`epoxy: ${text}`);
}

import editDistance from "damerau-levenshtein";

/**
 * No known name is longer. The rest of a given one is ignored, since each of its characters would
 * be compared with each known name.
 */
const NAME_CHARACTERS_MAX = 64;

/** The known name that was most likely meant, ignoring case. null: no known name is similar. */
export function nearestName(given: string, known: readonly string[]): string | null {
  let best: string | null = null;
  const short = given.slice(0, NAME_CHARACTERS_MAX).toLowerCase();
  let least = Math.max(1.5, short.length / 3);
  for (const name of known) {
    const found = distance(short, name.toLowerCase());
    if (found >= least) continue;
    best = name;
    least = found;
  }
  return best;
}

/**
 * Describes an unknown name for a message, and shortens it:
 * `"raed" (did you mean read?); known: keys, read`.
 */
export function unknownName(given: string, known: readonly string[]): string {
  const short = given.slice(0, NAME_CHARACTERS_MAX);
  const near = nearestName(short, known);
  return `${JSON.stringify(short)}${near === null ? "" : ` (did you mean ${near}?)`}; known: ${known.join(", ") || "none"}`;
}

/**
 * If one name contains the other, the distance is less than one letter, and smaller if fewer
 * letters were added.
 */
function distance(a: string, b: string): number {
  const isPart = Math.min(a.length, b.length) > 2 && (a.includes(b) || b.includes(a));
  return isPart ? Math.abs(a.length - b.length) / 100 : editDistance(a, b).steps;
}

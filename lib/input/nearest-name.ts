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
  return isPart ? Math.abs(a.length - b.length) / 100 : edits(a, b);
}

/** The number of letters to add, remove, replace, or swap with their neighbour. */
function edits(a: string, b: string): number {
  let older: readonly number[] = [];
  let previous: readonly number[] = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const isSame = a[row - 1] === b[column - 1];
      const isSwapped = a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1];
      current[column] = Math.min(
        (previous[column] as number) + 1,
        (current[column - 1] as number) + 1,
        (previous[column - 1] as number) + (isSame ? 0 : 1),
        isSwapped ? (older[column - 2] as number) + 1 : Number.POSITIVE_INFINITY,
      );
    }
    older = previous;
    previous = current;
  }
  return previous[b.length] as number;
}

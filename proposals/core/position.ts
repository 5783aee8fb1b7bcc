/** Positions in the change stream, as text and as numbers. */
import { EpoxyError } from "../../protocol/errors.ts";

/**
 * The position of a stream entry as Redis writes it. Here the first part is always 0, and the
 * second counts up.
 */
export function writePosition(position: number): string {
  return `0-${position}`;
}

export function parsePosition(text: string): number {
  const match = /^0-(\d{1,15})$/.exec(text);
  if (match === null)
    throw new EpoxyError(
      "badRequest",
      `not a position in the changes: ${JSON.stringify(text.slice(0, 40))}`,
    );
  return Number(match[1]);
}

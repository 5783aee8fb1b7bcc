/**
 * Whether a message has fields of these types. Operators send messages manually too, and a message
 * on which its handler fails would block the workflow forever.
 */
export function isShaped(
  message: unknown,
  fields: Readonly<Record<string, readonly string[]>>,
): boolean {
  if (typeof message !== "object" || message === null) return false;
  const given = message as Readonly<Record<string, unknown>>;
  return Object.entries(fields).every(([name, types]) => types.includes(typeof given[name]));
}

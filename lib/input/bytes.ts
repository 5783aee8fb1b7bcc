/** The operations on bytes that the parsers need. Browsers have no Buffer, which is faster. */

const hasBuffer = typeof Buffer === "function";

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  if (hasBuffer) return Buffer.concat(parts);
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

export function utf8Of(text: string): Uint8Array {
  return hasBuffer ? Buffer.from(text) : new TextEncoder().encode(text);
}

export function utf8Length(text: string): number {
  if (hasBuffer) return Buffer.byteLength(text);
  return /^[ -~]*$/.test(text) ? text.length : utf8Of(text).length;
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

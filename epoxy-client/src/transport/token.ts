/** The bearer token of a client, which is fixed or comes from a function. */
import { describeType } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";

/**
 * @returns null without a token.
 * @throws NothingHappened `unauthenticated` if the user's function fails
 */
export type Token = (endpoint: string) => string | null;

export function createToken(given: string | (() => string) | null | undefined): Token {
  if (typeof given !== "function") {
    const token = textOf(given);
    return () => token;
  }
  return (endpoint) => {
    try {
      const token: unknown = given();
      if (token == null || typeof token === "string" || token instanceof Uint8Array)
        return textOf(token);
      throw new TypeError(`it must return a string synchronously, not ${describeType(token)}`);
    } catch (cause) {
      const message = `the function in the option token failed, so nothing was sent: ${cause instanceof Error ? cause.message : cause}`;
      throw new NothingHappened(
        { code: "unauthenticated", message, status: null, endpoint, details: {} },
        { cause },
      );
    }
  };
}

/**
 * A token that was read from a file ends with a line end, and is a Buffer if no encoding was given.
 */
function textOf(token: unknown): string | null {
  return token == null ? null : String(token).trim();
}

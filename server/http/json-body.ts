/**
 * Parses JSON bodies. They must be valid UTF-8, because silently replacing other bytes would turn
 * one key into another.
 */

import { isUtf8 } from "node:buffer";
import type { FastifyInstance } from "fastify";
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { parseJson } from "../../lib/input/json.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Guard } from "../access/guards.ts";

/**
 * Locating a syntax error is a hundred times slower than parsing. Longer bodies come from programs,
 * which do not need the position.
 */
const EXPLAINED_BYTES_MAX = 64 * 1024;

const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

/** `curl -d ''` sends an empty body with the content type of a form. */
export const ignoreTypeOfEmptyBody: Guard = ({ headers }) => {
  if (headers["content-length"] === "0") delete headers["content-type"];
};

export function addJsonParser(app: FastifyInstance): void {
  // This parser skips a byte-order mark.
  const parse = app.getDefaultJsonParser("error", "error");
  app.removeAllContentTypeParsers();
  app.addContentTypeParser(
    "application/json",
    { parseAs: "buffer" },
    (request, body: Buffer, done) => {
      if (body.length === 0) return done(null, undefined);
      if (!isUtf8(body)) return done(refusal(body), undefined);
      const text = body.toString("utf8");
      if (mayHaveTooManyParts(text) && hasTooManyParts(body))
        return done(tooManyParts(), undefined);
      return parse(request, text, (error, value) =>
        done(error === null ? null : refusal(body), value),
      );
    },
  );
}

/**
 * Counts all brackets and commas, including the quoted ones. `indexOf` is several times faster than
 * a loop over the bytes.
 */
function mayHaveTooManyParts(text: string): boolean {
  if (text.length <= fixedLimits.jsonPartsMax) return false;
  let parts = 0;
  for (const char of ",[{")
    for (let at = text.indexOf(char); at !== -1; at = text.indexOf(char, at + 1))
      if (++parts > fixedLimits.jsonPartsMax) return true;
  return false;
}

/**
 * Counts brackets and commas outside of quotes. That takes a hundredth of the time that parsing a
 * body full of them takes.
 */
function hasTooManyParts(body: Buffer): boolean {
  let parts = 0;
  let isQuoted = false;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) isQuoted = !isQuoted;
    else if (isQuoted) at += byte === BACKSLASH ? 1 : 0;
    else if (
      (byte === COMMA || byte === BRACKET || byte === BRACE) &&
      ++parts > fixedLimits.jsonPartsMax
    )
      return true;
  }
  return false;
}

function tooManyParts(): EpoxyError {
  return new EpoxyError(
    "badRequest",
    `the body has more than ${fixedLimits.jsonPartsMax} brackets and commas, which no request needs`,
    {
      where: "body",
    },
  );
}

function refusal(body: Buffer): EpoxyError {
  return new EpoxyError("badRequest", `the body must be JSON in UTF-8${whyNot(body)}`, {
    where: "body",
  });
}

/** @param body one that was refused */
function whyNot(body: Buffer): string {
  if (body.length > EXPLAINED_BYTES_MAX) return "";
  try {
    parseJson(decodeText(body));
  } catch (error) {
    if (error instanceof InputError) return `: ${error.message}`;
    throw error;
  }
  return isUtf8(body)
    ? ': it has a field called "__proto__" or "constructor", which no request has'
    : ": it is UTF-16";
}

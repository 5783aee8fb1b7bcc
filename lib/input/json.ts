/**
 * Parses JSON that people write. An error names the place and the usual cause. The errors of
 * `JSON.parse` quote the text, or have no place.
 */
import type { JSONVisitor } from "jsonc-parser";
import { InputError, lineAndColumn } from "./input-error.ts";
import { loadJsonc } from "./jsonc.ts";

/** @param line the number of the first line, for messages. @throws InputError */
export function parseJson(text: string, line = 1, locatedLengthMax = Infinity): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (text.length > locatedLengthMax)
      throw new InputError(
        "it is not JSON, and too large to locate the error: check it with a tool such as jq",
      );
    throw notJson(text, line);
  }
}

/**
 * The first character of the input is already a syntax error, so it most likely has another format.
 */
export class NotJsonAtAll extends InputError {}

type Fault = { readonly at: number; readonly why: string };

/** The parser recurses, so its depth must be bounded. */
const DEPTH_MAX = 500;
/**
 * What is expected in each state. The states `}` and `]` follow an entry of an object or a list.
 */
const MISSING = {
  value: 'a value must stand here: text in "…", a number, true, false, null, {…} or […]',
  array: 'a value or "]" must stand here',
  name: 'a name in "…" must stand here',
  colon: "a colon is missing",
  "}": 'a comma or "}" is missing',
  "]": 'a comma or "]" is missing',
  end: "there is more text after the end",
} as const;
const STRING_ERRORS =
  /^(UnexpectedEndOfString|InvalidUnicode|InvalidEscapeCharacter|InvalidCharacter)$/;
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [/\/[/*]|#/y, "JSON has no comments"],
  [/```/y, "the fence around it (```) belongs to the page it was copied from"],
  [/[“”„‟‘’‚‛«»]/y, 'these quotes are curly: write "'],
  [/['`]/y, 'JSON has one kind of quotes: "'],
  [/\s|\p{Cf}/uy, "there is an invisible character here that is not a plain space"],
];

function notJson(text: string, line: number): InputError {
  if (text.trim() === "") return new InputError("it is not JSON: it is empty");
  if (/^\s*(#.*\n\s*)*(---\s|[\w-]+:(\s|$))/.test(text))
    return new InputError("it is not JSON: it looks like YAML");
  const { at, why } = findFault(text);
  const message = `it is not JSON: ${lineAndColumn(text, at, line)}: ${why}`;
  return at === 0 && line === 1 ? new NotJsonAtAll(message) : new InputError(message);
}

/** Finds the first syntax error. @param text one that `JSON.parse` refuses */
function findFault(text: string): Fault {
  const { visit, printParseErrorCode } = loadJsonc();
  const open: ("}" | "]")[] = [];
  let wanted: keyof typeof MISSING = "value";
  let comma = -1;
  let fault: Fault | null = null;
  const expect = (next: typeof wanted, commaAt = -1) => {
    wanted = next;
    comma = commaAt;
  };
  // The parser would recover and continue. Only an exception stops it.
  const stop = (found: Fault): never => {
    fault = found;
    throw found;
  };
  const unexpected = (at: number) => stop({ at, why: causeOf(text, at) ?? MISSING[wanted] });
  const begin = (closer: "}" | "]", at: number) => {
    if (open.push(closer) > DEPTH_MAX)
      stop({ at, why: `its error cannot be located beyond ${DEPTH_MAX} levels of nesting` });
    expect(closer === "}" ? "name" : "array");
  };
  const afterValue = () => expect(open.at(-1) ?? "end");
  const end = () => {
    open.pop();
    afterValue();
  };
  const visitor: JSONVisitor = {
    onObjectBegin: (at) => begin("}", at),
    onArrayBegin: (at) => begin("]", at),
    onObjectEnd: end,
    onArrayEnd: end,
    onObjectProperty: () => expect("colon"),
    onSeparator: (char, at) =>
      char === ":" ? expect("value") : expect(open.at(-1) === "}" ? "name" : "value", at),
    // `10s` and `127.0.0.1` are text without quotes, and not a number without a comma.
    onLiteralValue: (value, at, length) =>
      typeof value === "number" && /[\w.]/.test(text[at + length] ?? "")
        ? unexpected(at)
        : afterValue(),
    onError(code, at) {
      if (comma >= 0 && text[at] === open.at(-1))
        stop({ at: comma, why: `there is a comma too many: "${text[at]}" follows` });
      if (STRING_ERRORS.test(printParseErrorCode(code))) stop(faultInString(text, at));
      // The parser takes a keyword and a stray character behind it for one unknown word.
      const keywordEnd =
        wanted === "value" || wanted === "array"
          ? skip(text, at, /(?:true|false|null)(?![\w.])/y)
          : at;
      if (keywordEnd > at) afterValue();
      unexpected(keywordEnd);
    },
  };
  try {
    visit(text, visitor, { disallowComments: true });
  } catch (error) {
    if (error !== fault) throw error;
  }
  return fault ?? { at: text.length, why: MISSING[wanted] };
}

function causeOf(text: string, at: number): string | null {
  if (at === text.length) return "it ends too early: something that was opened is not closed";
  const found = CAUSES.find(([pattern]) => skip(text, at, pattern) > at);
  if (found !== undefined) return found[1];
  // A string that a curly quote should have closed continues to the next straight quote, so the
  // fault shows only here.
  return /[“”„]/.test(text.slice(text.lastIndexOf("\n", at - 1) + 1, at))
    ? 'a quote before this is curly: write "'
    : null;
}

/** The parser reports only where an invalid string begins. */
function faultInString(text: string, start: number): Fault {
  for (let at = start + 1; ; ) {
    at = skip(text, at, /[ !#-[\]-\uffff]*/y);
    if (text[at] === "\t") return { at, why: "a tab within quotes is written \\t" };
    if (text[at] !== "\\")
      return { at: start, why: "the quote that is opened here is not closed in its line" };
    const end = skip(text, at, /\\(?:["\\/bfnrt]|u[\dA-Fa-f]{4})/y);
    if (end === at) return { at, why: "a backslash within quotes is written \\\\" };
    at = end;
  }
}

/** The end of the match that begins at `at`, or `at` if there is no match. */
function skip(text: string, at: number, pattern: RegExp): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

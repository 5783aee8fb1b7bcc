/**
 * Parses JSON that people write. The errors of `JSON.parse` quote the text, which may have secrets,
 * or have no place. So jsonc-parser locates the error.
 */
import { InputError, lineAndColumn } from "./input-error.ts";
import { loadJsonc } from "./on-demand.ts";

/** The first character is already a syntax error, so the input most likely has another format. */
export class NotJsonAtAll extends InputError {}

/** @param line the number of the first line, for messages. @throws InputError */
export function parseJson(text: string, line = 1, locatedLengthMax = Infinity): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (text.length <= locatedLengthMax) throwFirstError(text, line);
    throw new InputError(
      "it is not JSON, and too large to locate the error: check it with a tool such as jq",
    );
  }
}

function throwFirstError(text: string, line: number): void {
  const { visit, printParseErrorCode } = loadJsonc();
  const onError = (code: number, at: number): never => {
    const why = printParseErrorCode(code).replace(/\B[A-Z]/g, " $&");
    const message = `it is not JSON: ${lineAndColumn(text, at, line)}: ${why.toLowerCase()}`;
    throw at === 0 && line === 1 ? new NotJsonAtAll(message) : new InputError(message);
  };
  try {
    visit(text, { onError }, { disallowComments: true });
  } catch (error) {
    // The parser recurses, so deep nesting overflows the stack.
    if (error instanceof InputError) throw error;
  }
}

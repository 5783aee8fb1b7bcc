/**
 * Streams the top-level values of a text: JSON lines, pretty-printed JSON, or any concatenation of
 * them. Only one value is buffered.
 */
import { utf8Length } from "../../lib/input/bytes.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { parseJson } from "../../lib/input/json.ts";
import { type Line, LineTooLong, readLineBatches } from "../../lib/input/lines.ts";
import type { JsonValue } from "./entries.ts";

/** The maximum size of one value in UTF-8. Parsing takes several times as much memory. */
const JSON_BYTES_MAX = 64 * 1024 * 1024;
/**
 * `JSON.parse` needs 20 times the memory of nested brackets or empty objects, so both are bounded
 * before it runs.
 */
const DEPTH_MAX = 100;
/**
 * The smallest entry with its comma, `{"key":"YQ=="},`. A value of the maximum size holds no more
 * objects than such entries.
 */
const ENTRY_BYTES_MIN = 15;
/** A shorter line is cheap to parse, whatever its shape. */
const UNCHECKED_LINE_MAX = 1_024;
/**
 * Short lines are joined in groups, because a string for each would take several times the memory
 * of its text.
 */
const PARTS_MAX = 4_096;
/** The memory of a parsed object and of its decoded entry, besides their characters. */
const CONTAINER_BYTES = 120;
const USE_JSON_LINES =
  "JSON lines have no limit on their number: convert an array with jq -c '.[]', and etcd's output with jq -c '.kvs[]'";

/**
 * A value whose closing bracket is still to come. `parts` follow `text`. `last`: its last character
 * that is not white space.
 */
type Open = {
  readonly line: number;
  readonly column: number;
  text: string;
  parts: string[];
  bytes: number;
  endLine: number;
  depth: number;
  /** The number of objects and arrays so far. */
  containers: number;
  last: string;
};

/**
 * Called with an estimate of the memory that a large value needs once it is parsed.
 * @returns why that is too much, or null
 */
type MemoryCheck = (neededBytes: number) => string | null;

/** Yields the values in batches, as `readLineBatches` does. @throws InputError */
export async function* jsonValuesOf(
  chunks: AsyncIterable<Uint8Array>,
  bytesMax = JSON_BYTES_MAX,
  check: MemoryCheck = () => null,
): AsyncGenerator<readonly JsonValue[]> {
  let open: Open | null = null;
  try {
    for await (const lines of readLineBatches(chunks, bytesMax)) {
      const values: JsonValue[] = [];
      for (const line of lines) {
        const json: unknown = open === null ? wholeLine(line, bytesMax, check) : undefined;
        if (json !== undefined) values.push({ json, line: line.number, isLine: true });
        else open = split(line, open, values, bytesMax, check);
      }
      yield values;
    }
  } catch (error) {
    throw error instanceof LineTooLong ? tooLarge(error.line, bytesMax) : error;
  }
  if (open !== null) yield [parsed(open, check)];
}

/**
 * The fast path for JSON lines. undefined: the line is not exactly one value.
 * @throws InputError
 */
function wholeLine({ number, text }: Line, bytesMax: number, check: MemoryCheck): unknown {
  // An exception for each pretty-printed object would cost more than parsing it.
  if (!/[}\]]/.test(text.trimEnd().slice(-1))) return undefined;
  if (text.length > UNCHECKED_LINE_MAX) {
    const open = openAt(number, 0);
    scan(text, 0, open, bytesMax);
    checkMemory({ ...open, bytes: text.length }, check);
  }
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function openAt(line: number, column: number): Open {
  return {
    line,
    column,
    text: "",
    parts: [],
    bytes: 0,
    endLine: line,
    depth: 0,
    containers: 0,
    last: "",
  };
}

/**
 * Adds the values that end in this line to `values`, and returns the one that continues in the
 * next.
 */
function split(
  { number, text }: Line,
  before: Open | null,
  values: JsonValue[],
  bytesMax: number,
  check: MemoryCheck,
): Open | null {
  let open = before;
  for (let at = 0; ; open = null) {
    if (open === null) {
      while (at < text.length && " \t\r\ufeff".includes(text.charAt(at))) at++;
      if (at === text.length) return null;
      open = openAt(number, at);
    }
    const end = scan(text, at, open, bytesMax);
    const part = text.slice(at, end ?? text.length);
    open.bytes += number - open.endLine + utf8Length(part);
    if (open.bytes > bytesMax) throw tooLarge(open.line, bytesMax);
    // Blank lines are restored, so that a syntax error has its line number.
    open.parts.push("\n".repeat(number - open.endLine), part);
    if (open.parts.length >= PARTS_MAX) open.text += open.parts.splice(0).join("");
    open.endLine = number;
    if (end === null) return open;
    values.push(parsed(open, check));
    at = end;
  }
}

/**
 * Finds where the open value ends, or returns null if it continues in the next line. The value also
 * ends with this line if it cannot be JSON, so that one truncated line is reported as such and the
 * rest of the file is not buffered.
 *
 * @throws InputError
 */
function scan(text: string, start: number, open: Open, bytesMax: number): number | null {
  for (let at = start; at < text.length; at++) {
    const char = text.charAt(at);
    if (char === " " || char === "\t" || char === "\r") continue;
    if (char === "{" || char === "[") {
      if (open.depth++ > 0 && !"[,:".includes(open.last)) return text.length;
      open.containers++;
      checkShape(open, bytesMax);
    } else if (open.depth === 0) return text.length;
    else if (char === '"') {
      for (at++; at < text.length && text[at] !== '"'; at++) if (text[at] === "\\") at++;
      if (at >= text.length) return text.length;
    } else if ((char === "}" || char === "]") && --open.depth === 0) return at + 1;
    open.last = char;
  }
  return null;
}

function checkShape({ line, depth, containers }: Open, bytesMax: number): void {
  const containersMax = Math.floor(bytesMax / ENTRY_BYTES_MIN);
  if (depth <= DEPTH_MAX && containers <= containersMax) return;
  const cause =
    depth > DEPTH_MAX
      ? `is nested more than ${DEPTH_MAX} levels deep`
      : `has more than ${containersMax} objects and arrays`;
  throw new InputError(
    `line ${line}: the JSON value ${cause}, so it is not an export. Check that it is the right file`,
  );
}

function checkMemory({ line, bytes, containers }: Open, check: MemoryCheck): void {
  const reason = bytes > UNCHECKED_LINE_MAX ? check(bytes + containers * CONTAINER_BYTES) : null;
  if (reason !== null)
    throw new InputError(`line ${line}: the JSON value ${reason}. ${USE_JSON_LINES}`);
}

function parsed(open: Open, check: MemoryCheck): JsonValue {
  checkMemory(open, check);
  const { text: start, parts, line, column } = open;
  const text = start + parts.join("");
  try {
    return { json: JSON.parse(text), line, isLine: false };
  } catch {
    // The indentation gives the syntax error its column.
    return { json: parseJson(" ".repeat(column) + text, line), line, isLine: false };
  }
}

function tooLarge(line: number, bytesMax: number): InputError {
  return new InputError(
    `line ${line}: the JSON value is larger than the limit of ${bytesMax / 2 ** 20} MiB. ${USE_JSON_LINES}`,
  );
}

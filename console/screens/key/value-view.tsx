/** A value for reading. A large one is shown in parts, so that the page stays responsive. */
import type { ComponentChildren, JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { fromWire, type WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { withoutHeader } from "../../../epoxy-client/src/history/consul-header.ts";
import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { lineOf } from "../../core/bytes.ts";
import { copyText } from "../../core/clipboard.ts";
import { saveFile } from "../../core/download.ts";
import { ConsulNote } from "../../ui/consul.tsx";
import { Empty } from "../../ui/layout.tsx";
import { formatJson, hexDump, JSON_TOKEN, lineBreakOf } from "./value-text.ts";

export type Format = "json" | "text" | "hex";

const PART = { json: 32_768, text: 32_768, hex: 8_192 };
/** Longer text gets no colours, which cost an element for each token. */
const COLOURED_MAX = PART.json;

/** The formats that can show the value, the best first. */
export function formatsOf(value: WireBytes): readonly Format[] {
  if (typeof value !== "string") return ["hex"];
  return /^\s*[{[]/.test(value) && formatJson(value) !== null
    ? ["json", "text", "hex"]
    : ["text", "hex"];
}

export function ValueView({
  value,
  format,
}: {
  readonly value: WireBytes;
  readonly format: Format;
}): JSX.Element {
  const [parts, setParts] = useState(1);
  const { whole, isCrlf } = useMemo(() => {
    if (format === "hex" || typeof value !== "string")
      return { whole: fromWire(value), isCrlf: false };
    const text = (format === "json" ? formatJson(value) : null) ?? value;
    const isCrlf = lineBreakOf(text) === "\r\n";
    return { whole: isCrlf ? text.replaceAll("\r\n", "\n") : text, isCrlf };
  }, [value, format]);
  const end = parts * PART[format];
  const content = useMemo(() => {
    if (typeof whole !== "string") return hexDump(whole.subarray(0, end));
    const text = whole.slice(0, end).replace(/[\ud800-\udbff]$/, "");
    return format === "json" && text.length <= COLOURED_MAX ? coloured(text) : visible(text);
  }, [whole, format, end]);
  if (whole.length === 0) return <Empty>The value is empty.</Empty>;
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, so it needs the focus */}
      <pre class={`key-value ${format}`} tabIndex={0}>
        {content}
      </pre>
      {whole.length > end && (
        <div class="actions">
          <button type="button" class="small" onClick={() => setParts(2 * parts)}>
            Show more
          </button>
          <button type="button" class="small" onClick={() => setParts(Number.POSITIVE_INFINITY)}>
            Show all
          </button>
          <span class="muted">
            The first {Math.floor((100 * end) / whole.length) || "<1"}% of the value is shown. The
            browser searches only that part.
          </span>
        </div>
      )}
      <ExactValue value={value} note={isCrlf ? "Lines end with CRLF." : ""} />
    </>
  );
}

/**
 * A selection in the view has its escapes and its formatting. These buttons give the value itself.
 */
function ExactValue({
  value,
  note,
}: {
  readonly value: WireBytes;
  readonly note: string;
}): JSX.Element {
  const [copied, setCopied] = useState<{ readonly value: string; readonly result: string } | null>(
    null,
  );
  const copy = async (text: string): Promise<void> =>
    setCopied({
      value: text,
      result: (await copyText(text))
        ? "Copied"
        : "The browser refused to copy: download the value instead.",
    });
  // "Copy as curl" writes the file with this name.
  const download = (): void =>
    saveFile(new Blob([fromWire(value).slice()], { type: "application/octet-stream" }), "value");
  return (
    <div class="actions">
      {/* A clipboard holds text, which ends at a NUL on some systems. */}
      {typeof value === "string" && !value.includes("\0") && (
        <button type="button" class="small" onClick={() => copy(value)}>
          Copy value
        </button>
      )}
      <button type="button" class="small" onClick={download}>
        Download value
      </button>
      <span role="status">{copied?.value === value && copied.result}</span>
      <span class="muted">{note}</span>
    </div>
  );
}

/** Control characters become escapes, except for line breaks and tabs. */
function visible(text: string): string {
  return text.replace(/[^\n\t]+/g, (run) => lineOf(run));
}

function coloured(json: string): ComponentChildren[] {
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const { 0: token, index } of json.matchAll(JSON_TOKEN)) {
    if (/^[{}[\],:]$/.test(token)) continue;
    const kind =
      json[index + token.length] === ":" ? "name" : token.startsWith('"') ? "string" : "literal";
    parts.push(
      visible(json.slice(end, index)),
      <span class={`json-${kind}`}>{visible(token)}</span>,
    );
    end = index + token.length;
  }
  return [...parts, visible(json.slice(end))];
}

/** The beginning of a value in a table. */
export function Preview({
  value,
  valueBytes,
}: {
  readonly value: WireBytes | null;
  readonly valueBytes: number | null;
}): JSX.Element {
  if (value === null || valueBytes === 0)
    return <span class="muted">{value === null ? "No value" : "Empty"}</span>;
  return (
    <>
      <span class="bytes">{lineOf(withoutHeader(value), 80)}</span>
      <ConsulNote header={consulValueOf(value)} />
    </>
  );
}

import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import type { ListResponse } from "../../../epoxy-client/src/core/types.ts";
import { withoutHeader } from "../../../epoxy-client/src/history/consul-header.ts";
import { isConsulRecord } from "../../../lib/input/consul-entries.ts";
import { binaryOf, fromBinary, labelOf } from "../../core/bytes.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card } from "../../ui/layout.tsx";
import { formatsOf, ValueView } from "./value-view.tsx";

const FORMAT_LABELS = { json: "JSON", text: "Text", hex: "Hex" };

type Props = {
  readonly name: WireBytes;
  readonly title: string;
  readonly stored: WireBytes;
  readonly wantedFormat: string;
};

export function ValueCard({ name, title, stored, wantedFormat }: Props): JSX.Element {
  const value = useMemo(() => withoutHeader(stored), [stored]);
  const formats = useMemo(() => formatsOf(value), [value]);
  const format = formats.find((each) => each === wantedFormat) ?? formats[0] ?? "hex";
  const links = formats.map((each) => (
    <a
      key={each}
      href={hrefOf("key", { key: name, format: each })}
      aria-current={each === format ? "true" : undefined}
    >
      {FORMAT_LABELS[each]}
    </a>
  ));
  return (
    <Card
      title={title}
      actions={
        <nav class="key-formats" aria-label="Format">
          {links}
        </nav>
      }
    >
      {typeof value !== "string" && (
        <p class="muted">The value is not UTF-8, so it is shown as hex.</p>
      )}
      <ValueView key={format} value={value} format={format} />
    </Card>
  );
}

type AbsentProps = {
  readonly name: WireBytes;
  readonly version: number;
  readonly onCreate: (() => void) | null;
};

export function AbsentCard({ name, version, onCreate }: AbsentProps): JSX.Element {
  const { get } = useSession();
  const prefix = fromBinary(binaryOf(name).replace(/\/?$/, "/"));
  const below = useLoad(
    (signal) =>
      get<ListResponse>("/v1/kv", { prefix, limit: "1", keysOnly: "true", read: "local" }, signal),
    [prefix],
  );
  return (
    <Card title={version === 0 ? "This key does not exist" : "This key was deleted"}>
      <p class="muted">
        {version === 0
          ? "It was never written, or it was deleted and its tombstone was purged."
          : `The deletion is version ${version}. Earlier values may still be in the history.`}
      </p>
      {(below.data?.entries.length ?? 0) > 0 && (
        <p>
          There is a folder with this name:{" "}
          <a class="bytes" href={hrefOf("keys", { prefix })}>
            {labelOf(prefix)}
          </a>
        </p>
      )}
      {onCreate !== null && (
        <div class="actions">
          <button type="button" class="primary" onClick={onCreate}>
            Create this key
          </button>
          {version > 0 && !isConsulRecord(name) && (
            <a href={hrefOf("key", { key: name, tab: "history" })}>Restore an earlier value</a>
          )}
        </div>
      )}
    </Card>
  );
}

/** A text editor and a diff. Their code is loaded when the first one is shown. */
import "./editor.css";
import type { JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { useLoad } from "../core/use-load.ts";
import type { EditorHandle, EditorOptions, Labelled } from "./editor-views.ts";
import { Empty } from "./layout.tsx";
import { Notice } from "./notice.tsx";

type Views = typeof import("./editor-views.ts");

/** Only `text` and `onChange` may change. For other options, render it with another `key`. */
export function Editor(options: EditorOptions): JSX.Element {
  const latest = useRef(options);
  latest.current = options;
  const handle = useRef<EditorHandle | null>(null);
  useLayoutEffect(() => handle.current?.setText(options.text), [options.text]);
  const create = ({ createEditor }: Views, root: ShadowRoot): EditorHandle => {
    handle.current = createEditor(root, {
      ...latest.current,
      onChange: (text) => latest.current.onChange(text),
    });
    return handle.current;
  };
  return <Host create={create} inputs={[]} />;
}

export function Diff({
  before,
  after,
}: {
  readonly before: Labelled;
  readonly after: Labelled;
}): JSX.Element {
  return (
    <div>
      <div class="diff-labels">
        <strong>{before.label}</strong>
        <strong>{after.label}</strong>
      </div>
      <Host
        create={({ createDiff }, root) => createDiff(root, before, after)}
        inputs={[before.label, before.text, after.label, after.text]}
      />
    </div>
  );
}

type HostProps = {
  create(views: Views, root: ShadowRoot): { destroy(): void };
  readonly inputs: readonly unknown[];
};

function Host({ create, inputs }: HostProps): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const { data: views, error } = useLoad(() => import("./editor-views.ts"), []);
  useLayoutEffect(() => {
    const host = element.current;
    if (views === undefined || host === null) return;
    const view = create(views, host.shadowRoot ?? host.attachShadow({ mode: "open" }));
    return () => view.destroy();
  }, [views, ...inputs]);
  if (error !== null)
    return (
      <Notice tone="bad">
        The editor could not be loaded. Check the connection, and reload the page.
      </Notice>
    );
  return views === undefined ? <Empty>Loading…</Empty> : <div ref={element} class="editor" />;
}

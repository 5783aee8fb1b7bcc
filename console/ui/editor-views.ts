/**
 * CodeMirror, which only editor.tsx loads, on demand. Each view is in a shadow root: there
 * CodeMirror uses constructed style sheets, which the content security policy allows. Tab is not
 * bound, so it moves the focus.
 */
import { history, historyKeymap, standardKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { MergeView } from "@codemirror/merge";
import { search, searchKeymap } from "@codemirror/search";
import { EditorState, type Extension } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";

export type Labelled = { readonly label: string; readonly text: string };
export type EditorOptions = Labelled & {
  readonly isJson: boolean;
  readonly lineBreak: string;
  onChange(text: string): void;
};
export type EditorHandle = { setText(text: string): void; destroy(): void };

/** The layout of longer lines is slow if they are wrapped. */
const WRAPPED_LINE_MAX = 10_000;

const theme = EditorView.theme({
  "&": { color: "var(--text)", backgroundColor: "var(--surface)", fontSize: "13px" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.5" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters": {
    color: "var(--muted)",
    backgroundColor: "var(--surface-raised)",
    border: "none",
  },
  ".cm-specialChar": { color: "var(--bad)" },
  ".cm-collapsedLines": { color: "var(--muted)", background: "var(--surface-raised)" },
  "&.cm-merge-a .cm-changedLine": { backgroundColor: "var(--bad-background)" },
  "&.cm-merge-b .cm-changedLine": { backgroundColor: "var(--good-background)" },
  "&.cm-merge-a .cm-changedText": { background: "color-mix(in srgb, var(--bad) 25%, transparent)" },
  "&.cm-merge-b .cm-changedText": {
    background: "color-mix(in srgb, var(--good) 25%, transparent)",
  },
});
const editorSize = EditorView.theme({
  "&": { maxHeight: "60vh" },
  ".cm-content, .cm-gutter": { minHeight: "12rem" },
});
const searchTheme = EditorView.theme({
  ".cm-panels": {
    color: "var(--text)",
    backgroundColor: "var(--surface-raised)",
    borderColor: "var(--border)",
  },
  ".cm-textfield, .cm-button, .cm-button:active": {
    color: "var(--text)",
    background: "var(--surface)",
    border: "1px solid var(--border-strong)",
    borderRadius: "6px",
    fontSize: "inherit",
  },
  ".cm-panel.cm-search [name=close]": { color: "var(--text)" },
  // It selects all matches, and the editor has only one selection.
  ".cm-button[name=select]": { display: "none" },
  ".cm-searchMatch": {
    backgroundColor: "var(--warning-background)",
    outline: "1px solid var(--warning)",
  },
  ".cm-searchMatch-selected": {
    backgroundColor: "var(--accent-background)",
    outline: "2px solid var(--accent)",
  },
});
/** Only the visible lines are in the page, so the browser's search would miss the others. */
const searching = [search({ top: true }), keymap.of(searchKeymap), searchTheme];
const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warning)" },
]);

/**
 * With an explicit line separator, CodeMirror keeps all other line endings as characters instead of
 * normalizing them.
 */
function basics({ label, text }: Labelled, lineBreak: string): Extension {
  const attributes = EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" });
  const wrapping = text.split("\n").some((line) => line.length > WRAPPED_LINE_MAX)
    ? []
    : EditorView.lineWrapping;
  return [
    EditorState.lineSeparator.of(lineBreak),
    lineNumbers(),
    highlightSpecialChars(),
    wrapping,
    attributes,
    theme,
  ];
}

/**
 * The standard command also removes white space around the cursor, which includes a CR or a BOM.
 */
function insertLineBreak(view: EditorView): boolean {
  const { state } = view;
  const { from } = state.selection.main;
  const indentation = /^[ \t]*/.exec(state.sliceDoc(state.doc.lineAt(from).from, from))?.[0] ?? "";
  view.dispatch(state.replaceSelection(state.lineBreak + indentation), {
    scrollIntoView: true,
    userEvent: "input",
  });
  return true;
}

export function createEditor(
  root: ShadowRoot,
  { label, text, isJson, lineBreak, onChange }: EditorOptions,
): EditorHandle {
  let current = text;
  const withLineBreaks = (added: string): string =>
    lineBreak === "\n" ? added : added.replace(/\r?\n/g, lineBreak);
  const extensions = [
    basics({ label, text }, lineBreak),
    editorSize,
    history(),
    searching,
    keymap.of([
      { key: "Enter", run: insertLineBreak, shift: insertLineBreak },
      ...standardKeymap,
      ...historyKeymap,
    ]),
    isJson ? [json(), syntaxHighlighting(colours)] : [],
    EditorView.clipboardInputFilter.of(withLineBreaks),
    EditorView.updateListener.of(({ docChanged, state }) => {
      if (!docChanged) return;
      current = state.sliceDoc();
      onChange(current);
    }),
  ];
  const view = new EditorView({ root, parent: root, doc: text, extensions });
  view.focus();
  return {
    setText(next) {
      if (next !== current)
        view.dispatch({
          changes: { from: 0, to: view.state.doc.length, insert: withLineBreaks(next) },
        });
    },
    destroy: () => view.destroy(),
  };
}

export function createDiff(
  root: ShadowRoot,
  before: Labelled,
  after: Labelled,
): { destroy(): void } {
  const side = ({ label, text }: Labelled) => ({
    doc: text,
    extensions: [basics({ label, text }, "\n"), EditorState.readOnly.of(true)],
  });
  // The limits make the diff of very different values coarse instead of slow.
  const diffConfig = { scanLimit: 5_000, timeout: 200 };
  const view = new MergeView({
    root,
    parent: root,
    a: side(before),
    b: side(after),
    collapseUnchanged: {},
    diffConfig,
  });
  view.dom.style.maxHeight = "50vh";
  // A long line is not collapsed, so its first change may be out of view.
  const [chunk] = view.chunks;
  for (const [editor, from] of [
    [view.a, "fromA"],
    [view.b, "fromB"],
  ] as const) {
    const first = Math.min(
      (chunk?.[from] ?? 0) + (chunk?.changes[0]?.[from] ?? 0),
      editor.state.doc.length,
    );
    editor.dispatch({ effects: EditorView.scrollIntoView(first, { xMargin: 80 }) });
  }
  return view;
}

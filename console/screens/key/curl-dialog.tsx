import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { consulValueOf } from "../../../lib/input/consul-entries.ts";
import { API_URL, storedToken, useSession } from "../../core/session.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { curlCommands } from "./curl.ts";
import type { KeyState, LiveKey } from "./use-key.ts";

export function CurlDialog({
  live,
  state,
  onClose,
}: {
  readonly live: LiveKey;
  readonly state: KeyState;
  onClose(): void;
}): JSX.Element {
  const { may } = useSession();
  const needsToken = storedToken() !== null;
  const version = state.value === null ? null : state.version;
  const { read, write, inBody } = curlCommands({
    apiUrl: API_URL,
    key: live.key,
    needsToken,
    version,
    lease: state.lease,
  });
  return (
    <Dialog title="Copy as curl" closeLabel="Close" onClose={onClose}>
      <Command name="read" title="Read the value" text={read} />
      {may("write", live.key) && (
        <Command
          name="write"
          title="Write the file “value”, unless the key has changed"
          text={write}
        />
      )}
      {consulValueOf(state.value) !== null && (
        <p class="muted">
          These commands use the stored bytes, whose first line has Consul's flags and lock. To read
          or write only the value, use the Consul gateway.
        </p>
      )}
      {inBody && (
        <p class="muted">
          A proxy could change this key in a URL, so it is sent in the body. The responses are JSON,
          and a write that found the key changed has <code>"ok":false</code>.
        </p>
      )}
      {needsToken && (
        <p class="muted">
          Set <code>EPOXY_TOKEN</code> to your token first.
        </p>
      )}
    </Dialog>
  );
}

function Command({
  name,
  title,
  text,
}: {
  readonly name: string;
  readonly title: string;
  readonly text: string;
}): JSX.Element {
  const element = useRef<HTMLPreElement>(null);
  const [result, setResult] = useState("");
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      setResult("Copied");
    } catch {
      // The Clipboard API exists only over HTTPS and on localhost, and needs a permission.
      getSelection()?.selectAllChildren(element.current as HTMLPreElement);
      setResult(document.execCommand("copy") ? "Copied" : "Selected: press Ctrl+C");
    }
  };
  return (
    <>
      <div class="card-header">
        <h3>{title}</h3>
        <div class="actions">
          <span class="muted" role="status">
            {result}
          </span>
          <button
            type="button"
            class="small"
            aria-label={`Copy the ${name} command`}
            onClick={copy}
          >
            Copy
          </button>
        </div>
      </div>
      <pre ref={element}>{text}</pre>
    </>
  );
}

/** The flags and lock state that the Consul gateway has stored with a value. */
import type { JSX } from "preact";
import { type ConsulHeader, describeHeader } from "../../lib/input/consul-entries.ts";
import type { ConsulValue } from "../../lib/input/consul-value.ts";

type Props = { readonly header: ConsulHeader | ConsulValue | null | undefined };

export function ConsulNote({ header }: Props): JSX.Element | null {
  return header == null ? null : <small class="consul-note muted">{describeHeader(header)}</small>;
}

/** For a list of the class `facts`. */
export function ConsulFacts({ header }: Props): JSX.Element | null {
  if (header == null) return null;
  return (
    <>
      <div>
        <dt>Consul flags</dt>
        <dd>{String(header.flags)}</dd>
      </div>
      <div>
        <dt>Consul lock</dt>
        <dd>{header.session === null ? "Not locked" : `Held by session ${header.session}`}</dd>
      </div>
      <div>
        <dt>Lock index</dt>
        <dd>{header.lockIndex}</dd>
      </div>
    </>
  );
}

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ErrorNotice, isRefusedByProxy, Notice } from "../ui/notice.tsx";

/** `error`: the 401 that the last request got. `hasToken`: that request had a token. */
type Props = { readonly error: unknown; readonly hasToken: boolean; onToken(token: string): void };

export function SignIn({ error, hasToken, onToken }: Props): JSX.Element {
  const [text, setText] = useState("");
  const submit = (event: Event): void => {
    event.preventDefault();
    // A copied token may have spaces or invisible characters around it, which no header can have.
    onToken(text.replace(/[^\x21-\x7e]/g, ""));
  };
  return (
    <main class="sign-in card">
      <h1>Epoxy</h1>
      <form onSubmit={submit}>
        {isRefusedByProxy(error) ? (
          <ErrorNotice error={error} />
        ) : (
          hasToken && (
            <Notice tone="bad">This server does not know that token, or it has expired.</Notice>
          )
        )}
        <label class="field">
          Token
          <input
            type="password"
            autocomplete="off"
            required
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
        <p class="muted">The browser keeps the token until you close this tab.</p>
        <button type="submit" class="primary">
          Sign in
        </button>
      </form>
    </main>
  );
}

/** Opens the session, and shows the sign-in form until the server accepts it. */
import type { JSX } from "preact";
import { useCallback, useEffect, useMemo, useState } from "preact/hooks";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import {
  openConsoleSession,
  type Session,
  SessionContext,
  storedToken,
  storeToken,
} from "../core/session.ts";
import { TokenRefusalContext, withoutActions } from "../core/token-refusal.ts";
import { useLoad } from "../core/use-load.ts";
import { ErrorNotice } from "../ui/notice.tsx";
import { Frame } from "./frame.tsx";
import { SignIn } from "./sign-in.tsx";

export function App(): JSX.Element | null {
  const [token, setToken] = useState(storedToken);
  const { data: session, error, reload } = useLoad(() => openConsoleSession(token), [token]);
  useEffect(() => () => void session?.client.close(), [session]);
  const changeToken = (next: string | null): void => {
    storeToken(next);
    setToken(next);
  };
  if (error instanceof RequestError && error.status === 401)
    return <SignIn error={error} hasToken={token !== null} onToken={changeToken} />;
  if (session !== undefined)
    return (
      <SignedIn session={session} onSignOut={token === null ? null : () => changeToken(null)} />
    );
  if (error === null) return null;
  return (
    <main class="sign-in card">
      <h1>Epoxy</h1>
      <ErrorNotice error={error} />
      <button type="button" onClick={reload}>
        Retry
      </button>
    </main>
  );
}

type SignedInProps = { readonly session: Session; readonly onSignOut: (() => void) | null };

function SignedIn({ session, onSignOut }: SignedInProps): JSX.Element {
  const [isRefused, setRefused] = useState(false);
  const refuse = useCallback(() => setRefused(true), []);
  const current = useMemo(
    () => (isRefused ? withoutActions(session) : session),
    [session, isRefused],
  );
  return (
    <TokenRefusalContext.Provider value={refuse}>
      <SessionContext.Provider value={current}>
        <Frame onSignOut={onSignOut} />
      </SessionContext.Provider>
    </TokenRefusalContext.Provider>
  );
}

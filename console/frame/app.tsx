/** Opens the session, and shows the sign-in form until the server accepts it. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { openConsoleSession, SessionContext, storedToken, storeToken } from "../core/session.ts";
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
      <SessionContext.Provider value={session}>
        <Frame onSignOut={token === null ? null : () => changeToken(null)} />
      </SessionContext.Provider>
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

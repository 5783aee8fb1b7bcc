/**
 * The client of this tab and the permissions of its token. The console calls only the server that
 * it came from.
 */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { createClient, type FullClient, type WireBytes } from "../../epoxy-client/src/client.ts";
import { queryOf } from "../../epoxy-client/src/core/bytes.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { parseJsonBody } from "../../epoxy-client/src/transport/outcome.ts";
import type { SessionView } from "../../server/console/session-view.ts";
import { startsWith } from "./bytes.ts";

type Scope = SessionView["permissions"][number]["scope"];

export type Session = SessionView & {
  readonly client: FullClient;
  /**
   * Whether the token has this scope for the key, or for all keys with the prefix. Routes without a
   * key need it for all keys.
   */
  may(scope: Scope, keyOrPrefix?: WireBytes): boolean;
  /** Whether the token may write any keys, such as the destination of a copy. */
  readonly mayWriteSome: boolean;
  /** Calls a route for which the client has no method. @throws RequestError */
  get<T>(
    path: string,
    query?: Readonly<Record<string, WireBytes | undefined>>,
    signal?: AbortSignal,
  ): Promise<T>;
};

/** The API, including the path prefix of a proxy. */
export const API_URL: string = new URL(".", location.href).href.replace(/\/$/, "");
const SCOPES: readonly Scope[] = ["read", "write", "admin"];
/** Several clusters may be served below different prefixes of one origin. */
const TOKEN_ITEM = `epoxy-token ${API_URL}`;
/**
 * With a single endpoint, further attempts would only delay the message that the user should see.
 */
const ATTEMPTS_MAX = 3;

export const SessionContext = createContext<Session | null>(null);

export function useSession(): Session {
  return useContext(SessionContext) as Session;
}

/** For a datacenter that refuses every write, so that no screen offers one. */
export function withoutWrites(session: Session): Session {
  const may: Session["may"] = (scope, key) => scope !== "write" && session.may(scope, key);
  return { ...session, may, mayWriteSome: false };
}

/** The token survives a reload, and ends with the tab. */
export function storedToken(): string | null {
  return sessionStorage.getItem(TOKEN_ITEM);
}

export function storeToken(token: string | null): void {
  if (token === null) sessionStorage.removeItem(TOKEN_ITEM);
  else sessionStorage.setItem(TOKEN_ITEM, token);
}

/** A tab's token never changes, so no retry can succeed once it has expired or was revoked. */
export function isTokenRefused(error: unknown): boolean {
  return error instanceof RequestError && error.code === "unauthenticated";
}

/** @throws RequestError with status 401 if the server needs a token, or another one */
export async function openConsoleSession(token: string | null): Promise<Session> {
  const client = createClient({ endpoints: [API_URL], token, maxAttempts: ATTEMPTS_MAX });
  const get: Session["get"] = async <T>(path: string, query = {}, signal?: AbortSignal) => {
    const parameters = queryOf(query);
    const json = parseJsonBody(
      await client.raw(parameters === "" ? path : `${path}?${parameters}`, { signal }),
    );
    if (json === undefined)
      throw new Error(
        `the response to ${path} is not JSON: check the proxy in front of this server`,
      );
    return json as T;
  };
  try {
    const view = await get<SessionView>("/console/session");
    const may: Session["may"] = (wanted, keyOrPrefix = "") =>
      view.permissions.some(
        ({ scope, prefix }) =>
          SCOPES.indexOf(scope) >= SCOPES.indexOf(wanted) && startsWith(keyOrPrefix, prefix),
      );
    return {
      ...view,
      client,
      may,
      mayWriteSome: view.permissions.some(({ scope }) => scope !== "read"),
      get,
    };
  } catch (error) {
    void client.close();
    throw error;
  }
}

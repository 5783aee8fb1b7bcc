/** What a tab does once its token has expired or was revoked. */
import { createContext } from "preact";
import type { Session } from "./session.ts";

/** Tells the app that the server has refused the token. */
export const TokenRefusalContext = createContext<() => void>(() => {});

/** The screens keep what they show, including drafts, but offer no action. */
export function withoutActions(session: Session): Session {
  return {
    ...session,
    may: (scope, keyOrPrefix) => scope === "read" && session.may(scope, keyOrPrefix),
    mayWriteSome: false,
  };
}

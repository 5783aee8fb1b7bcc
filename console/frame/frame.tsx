/**
 * What surrounds every screen: the navigation, the serving datacenter, the token's scope and the
 * health banner.
 */
import "./frame.css";
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { labelOf } from "../core/bytes.ts";
import { ClusterContext, type ClusterState } from "../core/cluster.ts";
import { hrefOf, navigate, useRoute } from "../core/router.ts";
import { type Session, SessionContext, useSession, withoutWrites } from "../core/session.ts";
import { useLoad } from "../core/use-load.ts";
import { PageHeader } from "../ui/layout.tsx";
import { ErrorBoundary } from "./error-boundary.tsx";
import { HealthBanner, LearnerBanner } from "./health-banner.tsx";
import { type Screen, screens } from "./screens.ts";

const POLL_MS = 2_000;

export function Frame({ onSignOut }: { readonly onSignOut: (() => void) | null }): JSX.Element {
  const session = useSession();
  const route = useRoute();
  const main = useRef<HTMLElement>(null);
  const seesCluster = session.may("read");
  const load = async (signal: AbortSignal) =>
    seesCluster ? session.get<ClusterState>("/console/overview", {}, signal) : undefined;
  const cluster = useLoad(load, [seesCluster], seesCluster ? POLL_MS : undefined) as ReturnType<
    typeof useLoad<ClusterState>
  >;
  const isRemoved = cluster.data?.cluster.replica.status === "removed";
  const usable = useMemo(
    () => (isRemoved ? withoutWrites(session) : session),
    [isRemoved, session],
  );
  const allowed = screens.filter(({ needsAllKeys }) => seesCluster || !needsAllKeys);
  const screen = allowed.find(({ name }) => name === route.screen);
  const shown = useRef(route.screen);
  useEffect(() => {
    if (!seesCluster && route.screen === "overview") navigate(hrefOf("keys"), { replace: true });
  }, [route.screen, seesCluster]);
  useLayoutEffect(() => {
    // As after loading a page, keyboard users and screen readers continue at the new content. A
    // later effect could steal the focus.
    if (shown.current !== route.screen) main.current?.focus();
    shown.current = route.screen;
  }, [route.screen]);
  return (
    <ClusterContext.Provider value={cluster}>
      <div class="frame">
        <header class="sidebar">
          <button type="button" class="skip" onClick={() => main.current?.focus()}>
            Skip to the content
          </button>
          <p class="brand">
            <img src="console/icon.svg" alt="" width="24" height="24" /> Epoxy
          </p>
          <Navigation allowed={allowed} current={screen?.parent ?? route.screen} />
          <JumpToKey />
          <SessionInfo session={session} onSignOut={onSignOut} />
        </header>
        <main ref={main} tabIndex={-1}>
          <ErrorBoundary part="the cluster's health" retryOn={cluster.data}>
            {seesCluster && <HealthBanner isOverview={route.screen === "overview"} />}
            <LearnerBanner />
          </ErrorBoundary>
          {screen === undefined ? (
            <PageHeader title="No such view">
              This URL names no view, or one that needs a token for all keys.
            </PageHeader>
          ) : (
            <ErrorBoundary part="this view" retryOn={route}>
              <SessionContext.Provider value={usable}>
                <screen.Component route={route} />
              </SessionContext.Provider>
            </ErrorBoundary>
          )}
        </main>
      </div>
    </ClusterContext.Provider>
  );
}

function Navigation({
  allowed,
  current,
}: {
  readonly allowed: readonly Screen[];
  readonly current: string;
}): JSX.Element {
  return (
    <nav aria-label="Screens">
      {allowed
        .filter(({ parent }) => parent === undefined)
        .map(({ name, label }) => (
          <a key={name} href={hrefOf(name)} aria-current={name === current ? "page" : undefined}>
            {label}
          </a>
        ))}
    </nav>
  );
}

function JumpToKey(): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const jump = (event: Event): void => {
    event.preventDefault();
    const text = input.current?.value ?? "";
    navigate(text.endsWith("/") ? hrefOf("keys", { prefix: text }) : hrefOf("key", { key: text }));
    (event.currentTarget as HTMLFormElement).reset();
  };
  return (
    <form class="jump" onSubmit={jump}>
      <input
        ref={input}
        aria-label="Go to a key or folder"
        placeholder="Go to key"
        autocomplete="off"
        autocapitalize="off"
        required
      />
    </form>
  );
}

function SessionInfo({
  session,
  onSignOut,
}: {
  readonly session: Session;
  readonly onSignOut: (() => void) | null;
}): JSX.Element {
  const scopes = session.permissions.map(({ scope, prefix }) =>
    prefix === "" ? scope : `${scope} on ${labelOf(prefix, 40)}`,
  );
  return (
    <div class="session">
      {session.datacenter !== null && (
        <p>
          Served by <strong>{session.datacenter}</strong>
        </p>
      )}
      <p>Access: {scopes.join(", ")}</p>
      <p>
        <a href="docs/">API reference</a>
      </p>
      {onSignOut !== null && (
        <button type="button" class="small" onClick={onSignOut}>
          Sign out
        </button>
      )}
    </div>
  );
}

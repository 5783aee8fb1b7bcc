/** The parts that all screens are made of. */
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useId } from "preact/hooks";
import type { WireBytes } from "../../epoxy-client/src/client.ts";
import { labelOf } from "../core/bytes.ts";
import { hrefOf } from "../core/router.ts";

type Titled = {
  readonly title: string;
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
};

/** The heading of a screen, which is also the title of the tab. `children` explain the screen. */
export function PageHeader({ title, actions, children }: Titled): JSX.Element {
  useEffect(() => {
    document.title = `${title} · Epoxy`;
  }, [title]);
  return (
    <div class="page-header">
      <div>
        <h1>{title}</h1>
        {children !== undefined && <div class="muted">{children}</div>}
      </div>
      {actions !== undefined && <div class="actions">{actions}</div>}
    </div>
  );
}

export function Card({ title, actions, children }: Titled): JSX.Element {
  const titleId = useId();
  return (
    <section class="card" aria-labelledby={titleId}>
      <div class="card-header">
        <h2 id={titleId}>{title}</h2>
        {actions !== undefined && <div class="actions">{actions}</div>}
      </div>
      {children}
    </section>
  );
}

type Tab = { readonly label: string; readonly href: string; readonly isCurrent: boolean };

/** Tabs are links, so that each has a URL. */
export function Tabs({
  label,
  tabs,
}: {
  readonly label: string;
  readonly tabs: readonly Tab[];
}): JSX.Element {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map((tab) => (
        <a key={tab.label} href={tab.href} aria-current={tab.isCurrent ? "page" : undefined}>
          {tab.label}
        </a>
      ))}
    </nav>
  );
}

/** What stands in place of a list that is empty or not loaded yet. */
export function Empty({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <p class="empty">{children}</p>;
}

export function KeyLink({ name }: { readonly name: WireBytes }): JSX.Element {
  return (
    <a class="bytes" href={hrefOf("key", { key: name })}>
      {labelOf(name)}
    </a>
  );
}

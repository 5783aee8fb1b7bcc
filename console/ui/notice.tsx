import type { ComponentChildren, JSX } from "preact";
import { OutcomeUnknown, RequestError } from "../../epoxy-client/src/core/errors.ts";
import { otherClusterCode } from "../../epoxy-client/src/transport/cluster-id.ts";
import { httpsHint } from "../../epoxy-client/src/transport/outcome.ts";

export type Tone = "good" | "warning" | "bad" | "neutral";

/** A message in a box. Screen readers announce it when it appears. */
export function Notice({
  tone,
  children,
}: {
  readonly tone: Tone;
  readonly children: ComponentChildren;
}): JSX.Element {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

/** Shows nothing for null. An unknown outcome is never presented as a failure. */
export function ErrorNotice({ error }: { readonly error: unknown }): JSX.Element | null {
  if (error === null) return null;
  if (!(error instanceof OutcomeUnknown))
    return <Notice tone="bad">{sentenceOf(noticeText(error))}</Notice>;
  return (
    <Notice tone="warning">
      <strong>The outcome is unknown.</strong> The change may have been applied, or may still be.{" "}
      {sentenceOf(noticeText(error))}
    </Notice>
  );
}

/** A status in one or two words. Its shape differs by tone, as well as its colour. */
export function Badge({
  tone,
  children,
}: {
  readonly tone: Tone;
  readonly children: ComponentChildren;
}): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/**
 * The client's remedies for another cluster, a refused token and a wrong URL scheme are meant for
 * programs, so they are not shown.
 */
export function noticeText(error: unknown): string {
  if (error instanceof RequestError && error.code === otherClusterCode)
    return "this server now belongs to another cluster, which may have been restored from a backup: reload the page to use it";
  if (isRefusedByProxy(error))
    return "a proxy in front of this server refused the request with status 401: reload the page to sign in to it. If it uses basic authentication, it cannot be combined with Epoxy's tokens, since both use the Authorization header";
  if (error instanceof RequestError && error.status === 401)
    return "this server no longer accepts this tab's token: reload the page to sign in again";
  return error instanceof Error ? error.message.replace(httpsHint, "") : String(error);
}

/** Epoxy's own 401 has its error code. */
export function isRefusedByProxy(error: unknown): boolean {
  return error instanceof RequestError && error.status === 401 && error.code !== "unauthenticated";
}

/**
 * The server's messages are clauses. The first word keeps its case unless it is a plain word, since
 * it may be a datacenter's name.
 */
export function sentenceOf(clause: string): string {
  const text = clause.replace(
    /^(a|an|all|the|this|there|no|nothing|only|too|it|its|writes|run|start|check|use|lost|cannot)\b(?= )/,
    capitalized,
  );
  return /[.!?]$/.test(text) ? text : `${text}.`;
}

function capitalized(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1);
}

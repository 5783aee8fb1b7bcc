/**
 * Each view has a URL such as `#/key?key=app/port`. The route is in the fragment, so the console
 * works below any path prefix.
 */
import { useEffect, useState } from "preact/hooks";
import { percentEncode, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { binaryOf, fromBinary } from "./bytes.ts";

export type ScreenName =
  "overview" | "keys" | "key" | "changes" | "leases" | "datacenters" | "diagnostics";
/** Parameters that are undefined or empty are left out of the URL. */
export type Parameters = Readonly<Record<string, WireBytes | undefined>>;
export type Route = { readonly screen: string; readonly parameters: Parameters };

export function hrefOf(screen: ScreenName, parameters: Parameters = {}): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined || value === ""
      ? []
      : [`${name}=${percentEncode(value, name).replaceAll("%2F", "/")}`],
  );
  return `#/${screen}${pairs.length === 0 ? "" : `?${pairs.join("&")}`}`;
}

/** Not URLSearchParams, which would replace the bytes of a key that are not UTF-8. */
export function parseRoute(hash: string): Route {
  const [, screen = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const decode = (text: string): WireBytes =>
    fromBinary(
      binaryOf(text).replace(/%([0-9a-f]{2})/gi, (_, hex: string) =>
        String.fromCharCode(Number.parseInt(hex, 16)),
      ),
    );
  const pairs = query.split("&").flatMap((pair) => {
    const at = pair.indexOf("=");
    return at < 1 ? [] : [[pair.slice(0, at), decode(pair.slice(at + 1))] as const];
  });
  return { screen: screen === "" ? "overview" : screen, parameters: Object.fromEntries(pairs) };
}

/** A parameter that is always text, such as the name of a tab. */
export function textParameter({ parameters }: Route, name: string): string {
  const value = parameters[name];
  return typeof value === "string" ? value : "";
}

/** @param replace adds no entry to the browser's history */
export function navigate(
  href: string,
  { replace = false }: { readonly replace?: boolean } = {},
): void {
  if (replace) location.replace(href);
  else location.assign(href);
}

export function useRoute(): Route {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useEffect(() => {
    const update = (): void => setRoute(parseRoute(location.hash));
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  return route;
}

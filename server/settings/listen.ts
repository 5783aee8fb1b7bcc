/**
 * Listen addresses. They are parsed apart from the other settings, so that `epoxy health` need not
 * load those.
 */
import { isIP } from "node:net";
import { quoteUrl } from "../../lib/input/without-user.ts";

export type Listen = { readonly host: string; readonly port: number };

export function parseListen(what: string, text: string, problems: string[]): Listen {
  const [whole, address = "0.0.0.0", name = "*", digits] =
    /^(?:\[([0-9A-Fa-f:.]+)\]|([^:[\]\s/]*)):(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (whole !== undefined && isIP(address) !== 0 && port <= 65_535)
    return { host: ["", "*"].includes(name) ? address : name, port };
  problems.push(`${what} must be HOST:PORT, like 127.0.0.1:7110 or [::1]:7110: ${quoteUrl(text)}`);
  return { host: "127.0.0.1", port: 0 };
}

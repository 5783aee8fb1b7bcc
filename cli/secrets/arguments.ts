/** Parses the `NAME=HOST[,HOST…]` arguments of `epoxy secrets`. */
import { isIP, SocketAddress } from "node:net";
import { domainToASCII } from "node:url";
import { MEMBER_NAME } from "../../protocol/parse-member.ts";
import { UsageError } from "../exit.ts";
import { CA_CERT, CA_KEY, CLIENTS } from "./folder.ts";

/** A datacenter's own commands and probes connect to these. */
const LOOPBACK = ["localhost", "127.0.0.1"];
const HOST_NAME =
  /^(?=.{1,253}$)(\*\.(?=.+\.))?([a-z0-9_][a-z0-9_-]{0,62}\.)*(?!\d+$)[a-z0-9_][a-z0-9_-]{0,62}$/;

/** `hosts` is null if the argument is only a name. */
export type Subject = { readonly name: string; readonly hosts: readonly string[] | null };

/** @throws UsageError */
export function parseSubject(text: string): Subject {
  const at = text.indexOf("=");
  if (at === -1) return { name: text, hosts: null };
  const name = text.slice(0, at);
  const hosts = text
    .slice(at + 1)
    .split(",")
    .map((host) => parseHost(name, host.trim()));
  return { name, hosts: [...new Set([...hosts, ...LOOPBACK])] };
}

/** Each name becomes a folder. @throws UsageError */
export function checkNames(names: readonly string[]): void {
  // Some file systems ignore case.
  const folded = names.map((name) => name.toLowerCase());
  for (const [index, name] of names.entries()) {
    if (!MEMBER_NAME.test(name))
      throw new UsageError(
        `${JSON.stringify(name)} is not a name: use 1 to 63 letters, digits, '.', '_' or '-', and begin with a letter or digit`,
      );
    if ([CA_CERT, CA_KEY, CLIENTS].includes(name.toLowerCase()))
      throw new UsageError(`the name ${name} is reserved in the folder: choose another`);
    if (folded.indexOf(name.toLowerCase()) < index)
      throw new UsageError(`${name} is given twice: give each name once`);
  }
}

function parseHost(name: string, text: string): string {
  const address = text.replace(/^\[(.*)\]$/, "$1");
  if (isIP(address) === 4) return address;
  // The canonical form, in which the library reads it back. It does not write a zone or an embedded
  // IPv4 address.
  const canonical =
    isIP(address) === 6 && !address.includes("%")
      ? new SocketAddress({ address, family: "ipv6" }).address
      : null;
  if (canonical !== null && !canonical.includes(".")) return canonical;
  const host = /[:/?#@\\%]/.test(text) ? "" : domainToASCII(text).replace(/\.$/, "");
  if (HOST_NAME.test(host)) return host;
  throw new UsageError(
    `${JSON.stringify(text)} is not a host name or IP address: give the hosts without scheme and port, as in ${name}=epoxy.example.org,10.1.0.1`,
  );
}

/**
 * A TLS connection is authenticated once, in its handshake, so it must be closed when the CA that
 * authenticated it is removed.
 */
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate, TLSSocket } from "node:tls";
import type { Tls } from "./certificates.ts";
import type { Live } from "./live.ts";
import { certificatesIn } from "./pem.ts";

const CHAIN_LENGTH_MAX = 10;

/**
 * @returns a function that registers an authenticated connection, with the CA file that was in use
 *   when its handshake began
 */
export function closeOnCaRemoval(
  tls: Live<Tls | null>,
): (socket: TLSSocket, ca: Tls["ca"]) => void {
  const open = new Map<TLSSocket, string>();
  const closeUntrusted = (connections: Iterable<readonly [TLSSocket, string]>) => {
    const ca = tls.now()?.ca;
    if (ca == null) return;
    const changed = [...connections].filter(([, before]) => before !== ca);
    if (changed.length === 0) return;
    const roots = certificatesIn(ca);
    const isKept = (root: X509Certificate) => roots.some(({ raw }) => raw.equals(root.raw));
    const reduced = [...new Set(changed.map(([, before]) => before))].filter(
      (before) => !certificatesIn(before).every(isKept),
    );
    for (const [socket, before] of changed)
      if (reduced.includes(before) && !leadsTo(roots, socket)) socket.destroy();
  };
  tls.onChange(() => closeUntrusted(open));
  return (socket, ca) => {
    if (ca === null) return;
    open.set(socket, ca);
    socket.once("close", () => open.delete(socket));
    closeUntrusted([[socket, ca]]);
  };
}

/**
 * Whether the other end's certificate chain is signed by one of these CAs. Node links the chain by
 * names, so each signature is verified. A resumed session may lack its chain. It is then closed,
 * and the next handshake decides.
 */
function leadsTo(roots: readonly X509Certificate[], socket: TLSSocket): boolean {
  let link: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true);
  let subject: X509Certificate | null = null;
  for (
    let length = 0;
    link?.raw !== undefined && length < CHAIN_LENGTH_MAX;
    length++, link = link.issuerCertificate
  ) {
    const certificate = new X509Certificate(link.raw);
    if (subject !== null && !subject.verify(certificate.publicKey)) return false;
    if (roots.some(({ publicKey }) => certificate.verify(publicKey))) return true;
    subject = certificate;
  }
  return false;
}

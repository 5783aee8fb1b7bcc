/** The validity periods of the certificates in use, for the metrics. */
import type { CertificateValidity } from "../telemetry/identity-gauges.ts";
import type { TemporalTls, Tls } from "./certificates.ts";
import { certificatesIn } from "./pem.ts";

/** A reload replaces the `Tls` object, so each version of the files is parsed once. */
const parsed = new WeakMap<Tls, { readonly cert: Period; readonly ca: Period | null }>();

type Period = Omit<CertificateValidity, "certificate">;

/** One entry for the port's certificate chain, and one for its CA file if it has one. */
export function validityOf(port: "api" | "peer", tls: Tls | null): CertificateValidity[] {
  if (tls === null) return [];
  const periods = parsed.get(tls) ?? {
    cert: firstToExpire(tls.cert),
    ca: tls.ca === null ? null : firstToExpire(tls.ca),
  };
  parsed.set(tls, periods);
  const { cert, ca } = periods;
  return [
    { certificate: port, ...cert },
    ...(ca === null ? [] : [{ certificate: `${port}-ca`, ...ca }]),
  ];
}

/**
 * The CA file is left out, because it may be a system's bundle, in which some root always expires
 * soon.
 */
export function temporalValidity(tls: TemporalTls | null): CertificateValidity[] {
  if (tls?.pem?.cert == null) return [];
  try {
    return [{ certificate: "temporal", ...firstToExpire(tls.pem.cert) }];
  } catch {
    // A process starts even with a corrupt certificate for Temporal, and logs that.
    return [];
  }
}

function firstToExpire(pem: string): Period {
  return certificatesIn(pem)
    .map(({ validFrom, validTo }) => ({
      notBeforeMs: Date.parse(validFrom),
      notAfterMs: Date.parse(validTo),
    }))
    .reduce((first, other) => (other.notAfterMs < first.notAfterMs ? other : first));
}

/** Explains why a connection to a peer failed, and what to do where the error code shows it. */
export function explainPeerFailure(error: unknown, url = ""): string {
  const { code = "", message = String(error) } = error as { code?: string; message?: string };
  switch (code) {
    case "ECONNREFUSED":
      return "connection refused: nothing listens there";
    case "ECONNRESET":
    case "UND_ERR_SOCKET":
    case "EPIPE":
      // A TLS port closes a plain HTTP connection without a response.
      return `the connection broke${url.startsWith("http:") ? " (if that port uses TLS, its URL must begin with https://)" : ""}`;
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return "its host name is not known";
    case "UND_ERR_CONNECT_TIMEOUT":
    case "ETIMEDOUT":
    case "EHOSTUNREACH":
    case "ENETUNREACH":
      return "no connection could be made";
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return "its certificate is for other names than the one in this URL: renew it there, or change the URL";
    case "CERT_HAS_EXPIRED":
      return "its certificate has expired: renew it there";
    case "UNABLE_TO_VERIFY_LEAF_SIGNATURE":
    case "UNABLE_TO_GET_ISSUER_CERT_LOCALLY":
    case "SELF_SIGNED_CERT_IN_CHAIN":
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
      return "the CA of its certificate is not trusted here: give it in peer-tls-ca, or in NODE_EXTRA_CA_CERTS";
    default:
      // If every address of a host has failed, the error has no message.
      return message || code;
  }
}

import { createHash } from "node:crypto";

/** SHA-256 in hex, for the config chain and for payloads. */
export function sha256(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("hex");
}

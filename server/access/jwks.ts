/** Validates a JSON Web Key Set (RFC 7517), which holds the public keys of an issuer of JWTs. */
import { createPublicKey, type JsonWebKey } from "node:crypto";
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";

export const JWKS_BYTES_MAX = 256 * 1024;
/** A token without a key id is tried with every key. */
const KEYS_MAX = 100;
const RSA_BITS_MIN = 2_048;
/** 3,072 bits in base64url. OpenSSL verifies no signature with a longer RSA exponent. */
const EXPONENT_LENGTH_MAX = 512;
/** By curve, or else by key type. With a symmetric algorithm, the public key could sign tokens. */
const ALGORITHMS_OF = new Map<unknown, readonly string[]>([
  ["RSA", ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]],
  ["P-256", ["ES256"]],
  ["P-384", ["ES384"]],
  ["P-521", ["ES512"]],
  ["Ed25519", ["EdDSA", "Ed25519"]],
]);
export const ALGORITHMS = [...ALGORITHMS_OF.values()].flat();

/** The JSON of each key, so that keys can be compared. */
export type KeySet = readonly string[];

/**
 * @returns the keys that can verify a signature. Others are skipped, as RFC 7517 recommends
 * @throws InputError, which quotes nothing, since the bytes may be a secret
 */
export function parseJwks(bytes: Uint8Array): KeySet {
  if (bytes.length > JWKS_BYTES_MAX)
    throw new InputError(`it has more than ${JWKS_BYTES_MAX} bytes`);
  const keys = keysIn(decodeText(bytes));
  if (keys.length > KEYS_MAX) throw new InputError(`it has more than ${KEYS_MAX} keys`);
  if (keys.some((key) => "d" in key || "k" in key || "priv" in key))
    throw new InputError("it has a private or symmetric key: it must have only public keys");
  const usable = keys.flatMap((key) => normalized(key) ?? []).sort();
  if (usable.length === 0)
    throw new InputError(
      `it has no public key for signatures: RSA of at least ${RSA_BITS_MIN} bits, P-256, P-384, P-521 or Ed25519, whose "use" is "sig" or absent`,
    );
  return usable;
}

function keysIn(text: string): JsonWebKey[] {
  try {
    const { keys } = JSON.parse(text) as { keys: JsonWebKey[] };
    if (keys.every((key) => typeof key === "object" && key !== null)) return keys;
  } catch {
    // Reported below, as for JSON of a wrong shape.
  }
  throw new InputError('it is not a JSON Web Key Set, like {"keys":[…]}');
}

/** Keeps only the fields that verification needs; null if the key is not usable for it. */
function normalized(key: JsonWebKey): string | null {
  const { kid, alg, use = "sig", key_ops: operations = ["verify"] } = key;
  const algorithms = ALGORITHMS_OF.get(key.crv ?? key.kty) ?? [];
  const verifies = use === "sig" && Array.isArray(operations) && operations.includes("verify");
  if (!verifies || !algorithms.includes((alg ?? algorithms[0]) as string)) return null;
  if (kid !== undefined && typeof kid !== "string") return null;
  try {
    const imported = createPublicKey({ key, format: "jwk" });
    const exported = imported.export({ format: "jwk" });
    // Node computes the key's details in time that is quadratic in the length of the exponent.
    if ((exported.e ?? "").length > EXPONENT_LENGTH_MAX) return null;
    if ((imported.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN) < RSA_BITS_MIN) return null;
    return JSON.stringify({ ...exported, kid, alg: alg ?? undefined });
  } catch {
    return null;
  }
}

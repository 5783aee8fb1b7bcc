/** The bytes of the HTTP requests. They are built before the count begins. */
import { createHash } from "node:crypto";
import { setCommands } from "../../../cli/bench/keys.ts";
import type { Workload } from "./workloads.ts";

export const TOKEN = "the-token-of-the-benchmark";
const VALUE = "v".repeat(64);
const READ_KEY = "0".repeat(16);

let keysMade = 0;

function newKey(): string {
  return createHash("sha256").update(String(keysMade++)).digest("hex").slice(0, 16);
}

/** As in bench/etcd, and in an import of a sorted file. */
function nextKey(): string {
  return `8000${String(keysMade++).padStart(12, "0")}`;
}

function encode(
  method: string,
  path: string,
  body: string | null = null,
  type = "application/octet-stream",
): Buffer {
  const content =
    body === null ? "" : `content-type: ${type}\r\ncontent-length: ${body.length}\r\n`;
  return Buffer.from(
    `${method} ${path} HTTP/1.1\r\nhost: epoxy.test\r\nauthorization: Bearer ${TOKEN}\r\n${content}\r\n${body ?? ""}`,
  );
}

/** Writes the key that the reads ask for. */
export const firstRequest: Buffer = encode("PUT", `/v1/kv/${READ_KEY}`, VALUE);
export const watchRequest: Buffer = encode("GET", "/v1/watch");

/**
 * @param overwrite repeats the first quarter of the warm-up, so that every later write replaces a
 *   value
 */
export function requestsOf(
  workload: Workload,
  overwrite: boolean,
): { warmUp: Buffer[]; measured: Buffer[] } {
  const repeated = overwrite ? newRequests(workload, Math.ceil(workload.warmUp / 4)) : null;
  const take = (count: number): Buffer[] =>
    repeated === null
      ? newRequests(workload, count)
      : Array.from({ length: count }, (_, i) => repeated[i % repeated.length] as Buffer);
  return { warmUp: take(workload.warmUp), measured: take(workload.measured) };
}

function newRequests({ name, keys }: Workload, count: number): Buffer[] {
  return Array.from({ length: count }, () => {
    if (name === "read") return encode("GET", `/v1/kv/${READ_KEY}`);
    if (keys === 1) return encode("PUT", `/v1/kv/${newKey()}`, VALUE);
    const names = Array.from({ length: keys }, name === "ascending" ? nextKey : newKey);
    const { path, body } = setCommands(names, VALUE);
    return encode("POST", path, body, "application/json");
  });
}

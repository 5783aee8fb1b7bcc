/**
 * Adds 1 to a key again and again until its standard input ends, and prints the outcome of each
 * request as a line. Its arguments are a folder of secrets, the key and the addresses. With one
 * address it never retries, and with several it fails over.
 */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../../epoxy-client/src/client.ts";
import { hangTimeoutMs } from "../../support/wait.ts";

const [secrets = "", key = "", ...endpoints] = process.argv.slice(2);
const [token, ca] = ["write-token", "ca.crt"].map((name) =>
  readFileSync(`${secrets}/${name}`, "utf8").trim(),
);
const client = createClient({
  endpoints,
  token,
  ca,
  timeoutMs: hangTimeoutMs,
  ...(endpoints.length === 1 && { maxAttempts: 1 }),
});

process.stdin.resume();
while (!process.stdin.readableEnded) {
  const outcome = await client.add(key, 1).then(
    () => "ok",
    (error: Error) => `${new Date().toISOString()} ${error.name}: ${error.message}`,
  );
  console.log(outcome);
  await sleep(100);
}
await client.close();

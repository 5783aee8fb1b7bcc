import { type Agent, get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

const READ_AFTER_MS = 3_000;

/** A client that leaves its response in the server for a while. @returns its status and size */
export function readLate(url: string, agent: Agent): Promise<{ status: number; bytes: number }> {
  return new Promise((resolve, reject) => {
    get(url, { agent }, async (response) => {
      await sleep(READ_AFTER_MS);
      let bytes = 0;
      response.on("data", (chunk) => (bytes += chunk.length)).on("error", reject);
      response.on("end", () => resolve({ status: response.statusCode, bytes }));
    }).on("error", reject);
  });
}

/**
 * A stand-in for the database in which actors keep their state, here a number of calls. It is the
 * resource that fencing tokens protect, and knows nothing of Epoxy.
 */
import { createServer, type Server } from "node:http";

/**
 * `POST /KEY?token=T&add=N` adds N to the calls of an actor, and returns the sum. It responds with
 * 409 if it has seen a higher token for that actor. A real database must check the token and write
 * in one transaction.
 */
export function createDatabase(): Server {
  const rows = new Map<string, { readonly token: number; readonly calls: number }>();
  return createServer((request, response) => {
    const [key = "", query] = (request.url ?? "").split("?");
    const parameters = new URLSearchParams(query);
    const token = Number(parameters.get("token"));
    const row = rows.get(key) ?? { token: 1, calls: 0 };
    if (token >= row.token) {
      const calls = row.calls + Number(parameters.get("add"));
      rows.set(key, { token, calls });
      response.end(`${calls}`);
    } else response.writeHead(409).end(`token ${token} is below ${row.token}`);
  });
}

/** Returns the sum, or null if the token is that of a former owner. */
export async function addCalls(
  databaseUrl: string,
  key: string,
  token: number,
  add: number,
): Promise<number | null> {
  const response = await fetch(`${databaseUrl}/${key}?token=${token}&add=${add}`, {
    method: "POST",
  });
  const text = await response.text();
  return response.status === 409 ? null : Number(text);
}

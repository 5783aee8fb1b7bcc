/** The routes of a server over a map of keys, behind a proxy. */
import { once } from "node:events";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { type FakeReplica, fakeApp } from "../server/fake-replica.ts";

export type Seen = {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
};
export type Front = { readonly url: string; readonly seen: Seen[]; readonly replica: FakeReplica };
export type FrontOptions = {
  /** How the proxy rewrites a path. */
  readonly change?: (url: string) => string;
  /** The connection is dropped in place of the response to the nth request, which was executed. */
  readonly dropsResponse?: (nth: number) => boolean | Promise<boolean>;
};

export async function startFront(
  t: { after(run: () => unknown): void },
  { change = (url) => url, dropsResponse = () => false }: FrontOptions = {},
): Promise<Front> {
  const { app, replica } = fakeApp();
  const seen: Seen[] = [];
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const { method = "", url = "", headers } = request;
    const nth = seen.push({ method, url, headers }) - 1;
    const payload = chunks.length === 0 ? {} : { payload: Buffer.concat(chunks) };
    const result = await app.inject({
      method: method as "GET",
      url: change(url),
      headers,
      ...payload,
    });
    if (await dropsResponse(nth)) return request.socket.destroy();
    return response
      .writeHead(result.statusCode, result.headers as Record<string, string>)
      .end(result.rawPayload);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(async () => {
    server.closeAllConnections();
    server.close();
    await app.close();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, seen, replica };
}

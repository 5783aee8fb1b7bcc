/** Sends arbitrary bytes to a peer port. */
import { Agent, request } from "node:http";
import type { RequestHeader } from "../../../protocol/messages.ts";
import { decodeReply, encodeRequest } from "../../../protocol/wire/versioned.ts";
import type { Secret } from "../../../server/access/secret.ts";
import { learnerHeader } from "../../support/wire-examples.ts";
import { type Message, path, rightlySigned } from "./messages.ts";

const responseTimeoutMs = 30_000;
/**
 * With this timeout the client closes an idle connection first. A close by the server could race
 * with a message in flight.
 */
const agent = new Agent({ keepAlive: true, maxSockets: 64, timeout: responseTimeoutMs });

/** @throws Error if no reply arrives */
export function sendPeer(
  to: URL,
  path: string,
  { headers, body }: Message,
): Promise<{ readonly status: number; readonly body: Uint8Array }> {
  return new Promise((resolve, reject) => {
    const options = {
      agent,
      host: to.hostname,
      port: to.port,
      path,
      method: "POST",
      timeout: responseTimeoutMs,
    };
    const outgoing = request(
      { ...options, headers: { ...headers, "content-length": body.length } },
      (incoming) => {
        const chunks: Buffer[] = [];
        incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
        incoming.once("end", () =>
          resolve({ status: incoming.statusCode ?? 0, body: Buffer.concat(chunks) }),
        );
        incoming.once("error", reject);
      },
    );
    outgoing.once("timeout", () =>
      outgoing.destroy(new Error(`no reply within ${responseTimeoutMs} ms`)),
    );
    outgoing.once("error", reject);
    outgoing.end(body);
  });
}

/**
 * The header from one replica to another. Their ids come from health checks without an identity.
 * @throws Error if one fails
 */
export async function headerOf(
  secret: Secret,
  senderUrl: string,
  receiverUrl: string,
): Promise<RequestHeader> {
  const hello = encodeRequest(2, { header: learnerHeader, requests: [{ kind: "healthCheck" }] });
  const health = async (url: string) => {
    const { status, body } = await sendPeer(
      new URL(url),
      path,
      rightlySigned(learnerHeader, secret, hello),
    );
    if (status !== 200) throw new Error(`${url} returned ${status}: ${Buffer.from(body)}`);
    const { header, replies } = decodeReply(2, body, []);
    const [reply] = replies;
    if (reply?.kind !== "healthOk") throw new Error(`${url} returned ${reply?.kind}`);
    return { ...reply, epoch: header.epoch, counter: header.counter };
  };
  const from = await health(senderUrl);
  const to = await health(receiverUrl);
  const { clusterId, incarnation, epoch, counter } = from;
  return {
    clusterId,
    from: from.replica,
    to: to.replica,
    incarnation,
    epoch,
    counter,
  } as RequestHeader;
}

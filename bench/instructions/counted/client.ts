/** A minimal HTTP client, since its instructions are counted with those of the servers. */
import { connect } from "node:net";

export type Client = {
  /** Sends requests one after the other until `next` has none. Rejects if a response is not 200. */
  run(next: () => Buffer | undefined, onResponse: () => void): Promise<void>;
  close(): void;
};

const LENGTH = "content-length: ";
const buffer = Buffer.alloc(1024 * 1024);

export function createClient(path: string): Client {
  let missing = 0;
  let onComplete = (): void => {};
  let onFailure = (_error: Error): void => {};
  function onBytes(length: number): boolean {
    if (missing === 0) {
      const text = buffer.toString("latin1", 0, Math.min(length, 1_024));
      if (!text.startsWith("HTTP/1.1 200")) onFailure(new Error(`a request failed: ${text}`));
      missing =
        text.indexOf("\r\n\r\n") +
        4 +
        Number.parseInt(text.slice(text.indexOf(LENGTH) + LENGTH.length), 10);
    }
    missing -= length;
    if (missing === 0) onComplete();
    return true;
  }
  const socket = connect({ path, onread: { buffer, callback: onBytes } }).on("error", (error) =>
    onFailure(error),
  );
  return {
    run: (next, onResponse) =>
      new Promise((resolve, reject) => {
        const send = (): void => {
          const request = next();
          if (request === undefined) resolve();
          else socket.write(request);
        };
        onFailure = reject;
        onComplete = () => {
          onResponse();
          send();
        };
        send();
      }),
    close: () => void socket.destroy(),
  };
}

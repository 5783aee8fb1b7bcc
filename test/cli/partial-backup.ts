import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

/** A datacenter that starts a response, and a folder for the output. */
export async function begin(
  t: TestContext,
  then: (response: ServerResponse) => void,
  firstBytes = "the first bytes",
): Promise<{ url: string; folder: string; args: string[] }> {
  const server = createServer((_request, response) =>
    response.writeHead(200).write(firstBytes, () => then(response)),
  );
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const folder = mkdtempSync(join(tmpdir(), "epoxy-backup-"));
  t.after(() => {
    server.closeAllConnections();
    server.close();
    rmSync(folder, { recursive: true, force: true });
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, folder, args: ["--api", url, "backup", join(folder, "epoxy.backup")] };
}

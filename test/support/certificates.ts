/** Certificate chains for tests, and folders with a config file that names them. */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { type Ca, issue } from "../../cli/secrets/x509.ts";

export const loopback = ["127.0.0.1", "localhost"];
export const expired = { fromMs: Date.now() - 9 * 86_400_000, days: 8 };

export async function intermediateCa(
  parent: Ca,
  name: string,
  validity: Partial<typeof expired> = {},
): Promise<Ca> {
  const { cert, key } = await issue(parent, [], { subject: name, isCa: true, ...validity });
  return { name, cert, key, privateKey: createPrivateKey(key), publicKey: createPublicKey(key) };
}

export type Files = Readonly<Record<string, string | Uint8Array>>;

/** A temporary folder. `configure` writes its config file, and `write` other files beside it. */
export function configFolder(t: TestContext, config: object, files: Files = {}) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const write = (next: Files) => {
    for (const [name, content] of Object.entries(next)) writeFileSync(join(folder, name), content);
  };
  const configure = (next: object) => write({ "epoxy.json": JSON.stringify(next) });
  write(files);
  configure(config);
  return { folder, config: join(folder, "epoxy.json"), write, configure };
}

/**
 * `GET /` and `/console/{file}`: the files of the web console, as scripts/bundle-console.mjs wrote
 * them.
 */
import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { extname } from "node:path";
import { gzipSync } from "node:zlib";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";

type File = {
  readonly type: string;
  readonly etag: string;
  readonly bytes: Buffer;
  readonly gzipped: Buffer;
};

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".txt": "text/plain; charset=utf-8",
};
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cache-control": "no-cache",
  vary: "accept-encoding",
};
/** Compiled code is one folder deeper than its sources, hence the two places. */
const FOLDERS = ["../../console-bundle/", "../../dist/console-bundle/"].map(
  (path) => new URL(path, import.meta.url),
);

export function addConsoleFiles(app: FastifyInstance): void {
  // Loaded on first use, since most servers never serve the console.
  let files: ReadonlyMap<string, File> | null = null;
  const send = (
    name: string,
    { headers }: FastifyRequest,
    reply: FastifyReply,
  ): FastifyReply | undefined => {
    files ??= loadFiles();
    const file = files.get(name);
    if (file === undefined) return void reply.callNotFound();
    reply.headers(HEADERS).header("etag", file.etag);
    if (headers["if-none-match"] === file.etag) return reply.code(304).send();
    reply.type(file.type);
    if (!/\bgzip\b(?!;q=0(\.0*)?(,|$))/.test(headers["accept-encoding"] ?? ""))
      return reply.send(file.bytes);
    return reply.header("content-encoding", "gzip").send(file.gzipped);
  };
  const options = { schema: { hide: true } };
  app.get("/", options, (request, reply) => send("index.html", request, reply));
  app.get<{ Params: { file: string } }>("/console/:file", options, (request, reply) =>
    send(request.params.file, request, reply),
  );
}

function loadFiles(): ReadonlyMap<string, File> {
  const folder = FOLDERS.find((each) => existsSync(each));
  if (folder === undefined)
    throw new EpoxyError("notFound", "the console is not built: run npm run build");
  const load = (name: string): File => {
    const bytes = readFileSync(new URL(name, folder));
    const type = TYPES[extname(name)] ?? "application/octet-stream";
    return {
      type,
      etag: `W/"${hash("sha256", bytes, "base64url")}"`,
      bytes,
      gzipped: gzipSync(bytes),
    };
  };
  return new Map(readdirSync(folder).map((name) => [name, load(name)]));
}

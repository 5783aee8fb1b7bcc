/**
 * `GET /docs`: the API as a page to read and try. Loaded at the first request, since that would
 * take a tenth of a server's start.
 */
import swagger, { type StaticDocumentSpec } from "@fastify/swagger";
import { type FastifyInstance, fastify } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";

/** Its button "Execute" writes, so no other site may show the page in a frame. */
const NO_FRAMES = {
  "content-security-policy": "frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
};

export function addDocsRoutes(app: FastifyInstance): void {
  let page: Promise<FastifyInstance> | null = null;
  for (const path of ["/docs", "/docs/*"]) {
    app.get(path, { schema: { hide: true } }, async ({ url }, reply) => {
      page ??= load(app);
      const { statusCode, headers, rawPayload } = await (await page).inject(url);
      if (statusCode === 404) return reply.callNotFound();
      const { connection: _, ...own } = headers;
      return reply.code(statusCode).headers(own).headers(NO_FRAMES).send(rawPayload);
    });
  }
}

async function load(app: FastifyInstance): Promise<FastifyInstance> {
  const { default: swaggerUi } = await import("@fastify/swagger-ui").catch((error) => {
    // The package epoxy-testing leaves it out.
    if (error.code !== "ERR_MODULE_NOT_FOUND") throw error;
    throw new EpoxyError(
      "notFound",
      "/docs needs the package @fastify/swagger-ui, which is not installed: read /openapi.json instead",
    );
  });
  const page = fastify();
  // All URLs are relative, so that they stay below a proxy's path prefix. The page loads this
  // document from /docs/json.
  const document = {
    ...app.swagger(),
    servers: [{ url: "..", description: "The datacenter that serves this page" }],
  };
  page.register(swagger, {
    mode: "static",
    specification: { document: document as StaticDocumentSpec["document"] },
  });
  page.register(swaggerUi, { routePrefix: "/docs", indexPrefix: "." });
  await page.ready();
  return page;
}

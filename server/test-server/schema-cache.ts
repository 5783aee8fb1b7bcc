/**
 * Compiling the schemas of the routes is half the cost of building an app, and the tests of one
 * process may build hundreds of apps.
 */
import type { FastifyInstance } from "fastify";

type Compilers = {
  readonly validator: NonNullable<FastifyInstance["validatorCompiler"]>;
  readonly serializer: NonNullable<FastifyInstance["serializerCompiler"]>;
};

let shared: Compilers | null = null;

function memoized<Route extends { readonly schema: unknown }, Compiled>(
  compile: (route: Route) => Compiled,
): (route: Route) => Compiled {
  const compiled = new Map<string, Compiled>();
  return (route) => {
    const key = JSON.stringify(route.schema);
    if (!compiled.has(key)) compiled.set(key, compile(route));
    return compiled.get(key) as Compiled;
  };
}

/**
 * Later apps use the compilers that Fastify made for the first one, with the product's options, and
 * compile each schema once.
 */
export function withSchemaCache(app: FastifyInstance): FastifyInstance {
  if (shared !== null)
    return app.setValidatorCompiler(shared.validator).setSerializerCompiler(shared.serializer);
  const scopes = new Set<FastifyInstance>();
  app.addHook("onRoute", function () {
    scopes.add(this);
  });
  return app.addHook("onReady", async () => {
    for (const { validatorCompiler, serializerCompiler } of scopes)
      if (validatorCompiler !== undefined && serializerCompiler !== undefined)
        shared ??= {
          validator: memoized(validatorCompiler),
          serializer: memoized(serializerCompiler),
        };
  });
}

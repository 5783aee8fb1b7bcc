/**
 * The steps that a request passes before its body is read. They share a hook, since Fastify's cost
 * for each hook exceeds that of a guard.
 */
import type { FastifyContextConfig, FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

/** The config of the request's route. `url` is its pattern, and undefined if no route matches. */
export type Route = FastifyContextConfig & { readonly url: string | undefined };

/**
 * Checks a request, or sets headers of its response. It refuses the request by throwing, or by
 * responding itself and returning the reply. Later guards then do not run.
 */
export type Guard = (
  request: FastifyRequest,
  reply: FastifyReply,
  route: Route,
) => FastifyReply | undefined;

/** Runs the guards in order for every request. */
export function addGuards(app: FastifyInstance, guards: readonly Guard[]): void {
  app.addHook("onRequest", (request, reply, done) => {
    // Fastify builds `routeOptions` on every access.
    const route = request.routeOptions.config;
    try {
      for (const guard of guards) if (guard(request, reply, route) !== undefined) return;
    } catch (error) {
      // Node may still find the request malformed in the bytes that it is parsing. Its 400 must
      // then be the only response.
      return queueMicrotask(() => done(error as Error));
    }
    done();
  });
}

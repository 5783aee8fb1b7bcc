/**
 * The steps that a request passes before its body is read. They share a hook, since Fastify's cost
 * for each hook exceeds that of a guard.
 */
import type { FastifyContextConfig, FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

/** The config of the request's route. `url` is its pattern, and undefined if no route matches. */
export type Route = FastifyContextConfig & { readonly url: string | undefined };

/**
 * Checks a request, or sets headers of its response. It refuses the request by throwing, or by
 * responding itself and returning the reply. Later guards then do not run. If it returns a promise,
 * they wait for it.
 */
export type Guard = (
  request: FastifyRequest,
  reply: FastifyReply,
  route: Route,
) => FastifyReply | Promise<undefined> | undefined;

type Done = (error?: Error) => void;

/** Runs the guards in order for every request. */
export function addGuards(app: FastifyInstance, guards: readonly Guard[]): void {
  const run = (from: number, request: FastifyRequest, reply: FastifyReply, done: Done): void => {
    // Fastify builds `routeOptions` on every access.
    const route = request.routeOptions.config;
    try {
      for (let at = from; at < guards.length; at++) {
        const result = (guards[at] as Guard)(request, reply, route);
        if (result instanceof Promise) resume(result, at + 1, request, reply, done);
        if (result !== undefined) return;
      }
    } catch (error) {
      // Node may still find the request malformed in the bytes that it is parsing. Its 400 must
      // then be the only response.
      queueMicrotask(done.bind(null, error as Error));
      return;
    }
    done();
  };
  const resume = (waiting: Promise<unknown>, ...rest: Parameters<typeof run>): void => {
    const [, request, reply, done] = rest;
    // The connection may have closed meanwhile. A route would miss that event, and never clean up.
    waiting.then(
      () => (request.socket.writable === false ? void reply.hijack() : run(...rest)),
      done,
    );
  };
  app.addHook("onRequest", (request, reply, done) => run(0, request, reply, done));
}

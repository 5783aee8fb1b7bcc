import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";

/**
 * An audit log in memory. The tests put "secret" into their values and tokens, so no line may have
 * that word.
 */
export function recordAudit() {
  const lines: string[] = [];
  const take = () => {
    assert.doesNotMatch(lines.join("\n"), /secret/);
    return lines.splice(0).map((line) => JSON.parse(line));
  };
  const one = () => {
    const taken = take();
    assert.equal(taken.length, 1, JSON.stringify(taken));
    return taken[0];
  };
  return { auditLog: async (fields: object) => void lines.push(JSON.stringify(fields)), take, one };
}

/**
 * Collects the routes of the Fastify applications that are created from now on, each with a URL
 * that it matches.
 */
export function recordRoutes(t) {
  const routes = [];
  const onCreated = ({ fastify }) =>
    fastify.addHook("onRoute", ({ method: methods, url, config }) => {
      for (const method of [methods].flat())
        if (method !== "OPTIONS")
          routes.push({
            method,
            url: url.replace(/\*|:\w+/g, "1"),
            name: `${method} ${url}`,
            scope: config?.scope,
          });
    });
  subscribe("fastify.initialization", onCreated);
  t.after(() => unsubscribe("fastify.initialization", onCreated));
  return routes;
}

export function assertFields(line: object, expected: object): void {
  assert.deepEqual(line, { ...line, ...expected });
}

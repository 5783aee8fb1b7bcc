/** docs/client.md documents every method, option and export of the client. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as exported from "../../epoxy-client/src/client.ts";
import { spansOf, textOf } from "../support/doc-blocks.ts";

const page = "docs/client.md";
const spans = spansOf(page);
const methodsOnPage = new Set(
  spans.flatMap((span) => /^client\.(\w+)\(/.exec(span)?.slice(1) ?? []),
);
const isOnPage = (name: string) =>
  spans.some((span) => span === name || span.startsWith(`${name}(`));
/** No test here sends a request: options are checked first. */
const newClient = (options: object = {}) =>
  exported.createClient({ endpoints: ["http://127.0.0.1:1"], ...options });

test("the client's page documents exactly the client's methods", async (t) => {
  const client = newClient();
  t.after(() => client.close());
  assert.deepEqual([...methodsOnPage].sort(), Object.keys(client).sort());
});

test("the client's page documents every exported function and class", () => {
  assert.deepEqual(
    Object.keys(exported).filter((name) => !isOnPage(name)),
    [],
  );
});

/** The names that a call accepts, from the TypeError for an unknown option. */
async function optionsOf(call: (options: object) => unknown): Promise<string[]> {
  try {
    const result = (await call({ xxxxxxxxxxxxxxxx: true })) as Partial<AsyncIterator<unknown>>;
    await result.next?.();
  } catch (error) {
    const names = /It takes (.*)$/.exec((error as Error).message)?.[1];
    assert.ok(names !== undefined, error as Error);
    return names.split(", ");
  }
  return assert.fail("the unknown option was accepted");
}

test("the client's page documents every option in the section of its method", async (t) => {
  const client = newClient();
  t.after(() => client.close());
  const text = textOf(page);
  const exempt = new Set(["timeoutMs", "signal"]);
  const missing: string[] = [];
  const sections = [
    ...text.matchAll(/^### `(?:client\.)?(\w+)\((.*)options.*\n([\s\S]*?)(?=^#)/gm),
  ];
  assert.ok(sections.length > 20);
  for (const [, method = "", before = "", section = ""] of sections) {
    const leading = before.replace(/\{.*\}/, "object").match(/\w+/g) ?? [];
    const target = method === "createClient" ? newClient : Reflect.get(client, method);
    const names = await optionsOf((options) =>
      target(...leading.map(argumentFor), options, () => undefined),
    );
    missing.push(
      ...names
        .filter((name) => !exempt.has(name) && !section.includes(`\`${name}\``))
        .map((name) => `${method}: ${name}`),
    );
  }
  assert.deepEqual(missing, []);
});

function argumentFor(parameter: string): unknown {
  const samples: Record<string, unknown> = {
    change: () => null,
    expect: {},
    delta: 1,
    object: {},
    commands: [],
  };
  return samples[parameter] ?? "text";
}

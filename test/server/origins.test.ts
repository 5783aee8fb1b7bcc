/** Every entry of `allowedOrigins` matches what docs/configuration.md says, or is reported. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { fakeApp } from "./fake-replica.ts";

const load = (allowedOrigins: string) => loadSettings({ flags: { allowedOrigins }, environment: {} });
const subdomains = ["https://app.example.org", "https://a.b.example.org"];
const others = [
  "https://example.org",
  "https://notexample.org",
  "http://app.example.org",
  "https://app.example.org:8443",
  "https://app.example.org.other.example",
  "null",
];

const cases: [string, string[], string[]][] = [
  ["https://*.example.org", subdomains, others],
  [".Example.org", subdomains, others],
  ["http://*.localhost:3000", ["http://app.localhost:3000"], ["http://app.localhost", "http://app.localhost:30000"]],
  ["capacitor://localhost", ["capacitor://localhost"], ["http://localhost", "ionic://localhost", "null"]],
  ["chrome-extension://abcdefgh/", ["chrome-extension://abcdefgh"], ["chrome-extension://abcdefghi"]],
  ["safari-web-extension://AB-12", ["safari-web-extension://AB-12"], ["safari-web-extension://AB-13"]],
];
for (const [entry, allowed, refused] of cases)
  test(`${entry} allows ${allowed.join(" and ")}, and no similar origin`, async (t) => {
    const { allowedOrigins, warnings } = load(entry);
    assert.deepEqual(warnings, []);
    const { app } = fakeApp({ allowedOrigins: live(allowedOrigins) });
    t.after(() => app.close());
    for (const origin of [...allowed, ...refused]) {
      const preflight = await app.inject({
        method: "OPTIONS",
        url: "/v1/kv/a",
        headers: { origin, "access-control-request-method": "PUT" },
      });
      const write = await app.inject({ method: "PUT", url: "/v1/kv/a", payload: "1", headers: { origin, "sec-fetch-site": "cross-site" } });
      const expected = allowed.includes(origin) ? [origin, 200] : [undefined, 403];
      assert.deepEqual([preflight.headers["access-control-allow-origin"], write.statusCode], expected, origin);
    }
  });

test("a star that can match nothing is a warning, and the process starts", () => {
  for (const entry of ["https://app-*.example.org", "https://*", "https://*.org", "https://*.*.example.org", "https://app.*.org"]) {
    const { allowedOrigins, warnings } = load(`${entry},https://app.example`);
    assert.deepEqual(allowedOrigins, ["https://app.example"]);
    assert.match(warnings.join(), /matches no origin/, entry);
  }
});

test("what is no origin is refused", () => {
  for (const entry of ["app.example", "localhost:3000", "https://app.example/page", "capacitor://localhost/page", "file://host", "null"])
    assert.throws(() => load(entry), /allowed-origins must be origins/, entry);
});

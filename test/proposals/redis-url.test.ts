import assert from "node:assert/strict";
import { test } from "node:test";
import { parseRedisUrl } from "../../store/redis/url.ts";

const local = { host: "127.0.0.1", port: 6379, username: "", password: "", db: 0, family: 0 };

for (const [url, found] of Object.entries({
  "redis://127.0.0.1:6379": local,
  "redis://127.0.0.1": local,
  "REDIS://127.0.0.1/": local,
  "redis://127.0.0.1/5": { ...local, db: 5 },
  "redis://127.0.0.1/5/?db=6": { ...local, db: 5 },
  "redis://127.0.0.1?db=6&family=4&connectionName=paris": {
    ...local,
    db: 6,
    family: 4,
    connectionName: "paris",
  },
  "redis://epoxy:a%2Fb%25@127.0.0.1": { ...local, username: "epoxy", password: "a/b%" },
  "redis://:secret@[::1]:1": { ...local, host: "::1", port: 1, password: "secret" },
  "redis://127.0.0.1?password=p@ss": { ...local, password: "p@ss" },
  "redis://:p@ss@127.0.0.1": { ...local, password: "p@ss" },
  "redis:6379": { ...local, host: "redis" },
  "rediss://127.0.0.1": { ...local, tls: {} },
  "REDISS://127.0.0.1": { ...local, tls: {} },
  "redis://127.0.0.1?tls=true": { ...local, tls: {} },
  "redis://127.0.0.1?enableOfflineQueue=true&keyPrefix=x&maxRetriesPerRequest=9&host=other": local,
  "unix:///run/redis.sock": {
    path: "///run/redis.sock",
    username: "",
    password: "",
    db: 0,
    family: 0,
  },
  "unix:/run/my redis.sock?db=2&username=epoxy&password=x": {
    path: "/run/my redis.sock",
    username: "epoxy",
    password: "x",
    db: 2,
    family: 0,
  },
}))
  test(url, () => assert.deepEqual(parseRedisUrl(url), found));

for (const [url, says] of Object.entries({
  "127.0.0.1:6379": /must be a URL like redis:/,
  "http://127.0.0.1:6379": /must be a URL like redis:/,
  "rediss:6379": /must be a URL like redis:/,
  "unix:run/redis.sock": /must be a URL like redis:/,
  "redis://:canary@127.0.0.1/abc": /names the database "abc": it must be a number/,
  "redis://:canary@127.0.0.1/-1": /names the database "-1"/,
  "redis://:canary@127.0.0.1/1/2": /names the database "1\/2"/,
  "redis://:canary@127.0.0.1?db=5x": /names the database "5x"/,
  "redis://:canary%@127.0.0.1": /write it as %25/,
}))
  test(`${url} is refused, and its password not shown`, () => {
    assert.throws(() => parseRedisUrl(url), { code: "badRequest", message: says });
    assert.throws(
      () => parseRedisUrl(url),
      (error: Error) => !error.message.includes("canary"),
    );
  });

test("rejects a password with an unescaped /, ? or #, and says how to escape it", () => {
  for (const sign of ["/", "?", "#"])
    for (const password of [
      `canary${sign}1`,
      `12${sign}canary`,
      `${sign}canary`,
      `a@b${sign}canary`,
      `1${sign}canary=2`,
    ])
      for (const user of ["", "epoxy"]) {
        const url = `redis://${user}:${password}@127.0.0.1:6379`;
        const encoded = `redis://${user}:${encodeURIComponent(password)}@127.0.0.1:6379`;
        assert.equal(parseRedisUrl(encoded).password, password);
        assert.throws(
          () => parseRedisUrl(url),
          ({ message }: Error) => /write them as %2F, %3F and %23$/.test(message),
          url,
        );
      }
});

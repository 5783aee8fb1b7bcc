// What a program does with the client in every runtime. It uses only the standard globals, and
// returns what it saw. `expected` in servers.ts has the right result.

/**
 * @param first the module `epoxy-client`
 * @param second the module `epoxy/client`
 * @param servers as `Servers` in servers.ts
 */
export async function runScenario(first, second, servers) {
  let timer;
  // The timer also keeps the process alive while it only waits for a lock's signal.
  const hang = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error("the scenario hangs")), servers.hangTimeoutMs);
  });
  try {
    const both = [observe(first, second, servers), observe(second, first, servers)];
    return await Promise.race([Promise.all(both), hang]);
  } finally {
    clearTimeout(timer);
  }
}

async function observe(epoxy, other, { url, broken, tls, hangTimeoutMs }) {
  const using = async (options, work) => {
    const client = epoxy.createClient({ timeoutMs: hangTimeoutMs, ...options });
    try {
      return await work(client);
    } finally {
      await client.close();
    }
  };
  // A key without a slash is read with GET, whose response a framework might cache.
  const key = crypto.randomUUID();
  const seen = await using({ endpoints: [url] }, async (client) => ({
    ...(await useKeys(client, epoxy, key)),
    ...(await useStreams(client, `${key}-streams/`)),
    ...(await useLocks(client, `${key}-lock`)),
    refused: kindsOf(await client.put(key, "3", { ifAbsent: true }).catch(itself), other),
  }));
  const write = (client) => client.put(`${key}-other`, "1");
  seen.unknown = kindsOf(
    await using({ endpoints: [broken], maxAttempts: 1 }, write).catch(itself),
    other,
  );
  seen.failover = (await using({ endpoints: [broken, url] }, write)).version;
  if (tls === undefined) return seen;
  const trusted = await using({ endpoints: [tls.url], ca: tls.ca }, write);
  const untrusted = await using({ endpoints: [tls.url], maxAttempts: 1 }, write).catch(itself);
  return { ...seen, tls: [trusted.version, untrusted.code] };
}

const itself = (error) => error;

function kindsOf(error, epoxy) {
  const names = ["RequestError", "NothingHappened", "OutcomeUnknown"];
  return [error.code, ...names.filter((name) => error instanceof epoxy[name])];
}

async function useKeys(client, { fromWire }, key) {
  const values = [];
  for (const value of ["1", "2"]) {
    await client.put(key, value);
    values.push((await client.get(key)).value);
  }
  await client.put(`${key}-bytes`, new Uint8Array([0, 255]));
  // Concurrent calls are multiplexed.
  await Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`${key}-many/${i}`, "x")));
  return {
    values,
    bytes: [...fromWire((await client.get(`${key}-bytes`)).value)],
    listed: (await client.list({ prefix: `${key}-many/` })).entries.length,
  };
}

async function useStreams(client, prefix) {
  const key = `${prefix}key`;
  let watched;
  for await (const { event, data } of client.watch({ prefix, gapFirst: true })) {
    if (event === "gap") await client.put(key, "watched");
    else {
      watched = data.value;
      break;
    }
  }
  return { watched, cached: (await client.cache(prefix)).get(key)?.value };
}

/** The holder learns of the deletion from a timer in the background. */
async function useLocks(client, name) {
  const locking = client.lock(name, { ttlMs: 600_000 }, async ({ signal }) => {
    const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
    await client.delete(name);
    await aborted;
  });
  return { lost: await locking.catch((error) => error.why) };
}

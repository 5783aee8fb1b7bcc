/** examples/seats: three datacenters sell the same seats at once. */
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { type Client, createClient } from "../../../epoxy-client/src/client.ts";
import { createSeats } from "../../../examples/seats/seats.ts";
import { cluster } from "./cluster.ts";

describe("seats", () => {
  const clients: Client[] = [];
  after(() => Promise.all(clients.map((client) => client.close())));

  test("are never oversold, and one that is given back is sold again", async () => {
    for (const i of [1, 2, 3])
      clients.push(createClient({ endpoints: [cluster.api(i).url], timeoutMs: 60_000 }));
    const offices = clients.map((client) => createSeats(client, "opera", 20));
    const orders = Array.from({ length: 60 }, (_, i) => `order-${i}`);
    const sellAll = () => Promise.all(orders.map((order, i) => offices[i % 3]?.sell(order)));
    const first = await sellAll();
    assert.equal(first.filter((isSold) => isSold).length, 20);
    assert.equal((await clients[0]?.get("seats/opera"))?.value, "20");
    assert.deepEqual(await sellAll(), first, "the same orders have the same seats");
    const buyer = orders[first.indexOf(true)] as string;
    await Promise.all(offices.map((leadership) => leadership.refund(buyer)));
    const more = await Promise.all(offices.map((leadership, i) => leadership.sell(`late-${i}`)));
    assert.equal(more.filter((isSold) => isSold).length, 1);
    await clients[0]?.delete("seats/opera");
  });
});

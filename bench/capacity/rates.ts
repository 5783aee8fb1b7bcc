/**
 * The rates of reads and writes over all keys, paired with those over a few keys that stay in every
 * cache.
 */
import { read, setCommands } from "../../cli/bench/keys.ts";
import { openRawClient } from "../../cli/bench/raw-client.ts";
import { apiUrl } from "../../cli/dev/layout.ts";
import { table } from "../../cli/output.ts";
import {
  describeLoadAverage,
  formatDatacenters,
  formatNumber,
  formatSpread,
} from "../paired/report.ts";
import { inTurn, ratios, runClosedLoop } from "../paired/rounds.ts";
import { keyOf, value } from "./data-set.ts";
import type { LoadedCluster } from "./loaded-cluster.ts";
import { type Peaks, peaksDuring } from "./peaks.ts";

export type RateOptions = {
  readonly warmUpKeys: number;
  readonly rounds: number;
  readonly seconds: number;
};

const clients = 64;
const fewKeys = 1_000;
const warmUp = { clients: 8, commands: 50 };
const operations = [
  { name: "linearizable reads", request: (key: string) => read(key, "linearizable") },
  { name: "writes", request: (key: string) => setCommands([key], value) },
];

export function measureRates(
  { cluster, keys }: LoadedCluster,
  { warmUpKeys, rounds, seconds }: RateOptions,
): Promise<Peaks> {
  const datacenters = cluster.datacenters();
  const apis = datacenters.map(({ place }) => apiUrl(place));
  const few = Math.min(fewKeys, keys);
  /** One of `count` keys that are spread evenly over the data set. */
  const randomKey = (count: number) =>
    keyOf(Math.floor((Math.floor(Math.random() * count) * keys) / count));

  return peaksDuring(
    { "a server under load": datacenters.flatMap((each) => each.parts().servers) },
    async () => {
      await writeKeys(apis[0] as string, warmUpKeys, () => randomKey(keys));
      const rows: string[][] = [];
      for (const { name, request } of operations) {
        const rateOver = async (count: number) => {
          const makeRequest = () => request(randomKey(count));
          return (
            await runClosedLoop({ apis, clients, warmUpSeconds: seconds / 3, seconds, makeRequest })
          ).perSecond;
        };
        // Not counted: the server's code for this request is not compiled yet.
        await rateOver(keys);
        const sets = [few, keys].map((count) => ({ count, rates: [] as number[] }));
        for (let round = 0; round < rounds; round++)
          for (const { count, rates } of inTurn(sets, round)) rates.push(await rateOver(count));
        const [overFew = [], overAll = []] = sets.map(({ rates }) => rates);
        const paired = ratios(overAll, overFew);
        rows.push([name, formatSpread(overFew), formatSpread(overAll), formatSpread(paired, 2)]);
      }
      const size = formatDatacenters(apis.length);
      console.log(
        `rates: ${size}, ${clients} clients, medians and ranges of ${rounds} rounds of ${seconds} s, ${describeLoadAverage()}`,
      );
      const head = ["a second", `${formatNumber(few)} keys`, "all keys", "ratio within a round"];
      console.log(table(head, rows, true).replace(/^/gm, "  "));
    },
  );
}

/**
 * Writes a number of keys, not for a time, so that the servers have done the same work at every
 * size of the data set.
 */
async function writeKeys(api: string, count: number, nextKey: () => string): Promise<void> {
  let left = count;
  async function run(): Promise<void> {
    const client = await openRawClient(api);
    while (left > 0) {
      const length = Math.min(left, warmUp.commands);
      left -= length;
      const { path, body } = setCommands(Array.from({ length }, nextKey), value);
      const response = await client.request(path, body);
      if (response.status === 429) left += length;
      else if (response.status !== 200)
        throw new Error(`a write of the warm-up failed: ${response.status} ${response.body}`);
    }
    client.close();
  }
  await Promise.all(Array.from({ length: warmUp.clients }, run));
}

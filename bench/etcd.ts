/**
 * `npm run bench -- etcd`: Epoxy and etcd 3.6 side by side, on this machine and across emulated
 * regions. It needs Linux and Go. The clusters are warmed up by count, and then take turns while
 * the others are paused. It prints Markdown tables, and writes the raw figures as JSON and the
 * charts as SVG. etcd comes from ETCD or PATH, or is built once. The data is in TMPDIR, which must
 * be on a disk.
 *   --parts LIST        default all of these:
 *                         machine       writes and each read mode without delays, idle CPU time and
 *                                       memory
 *                         three, five   latency in that many regions
 *                         locks         a lock's cycle, and its hand-over between three regions
 *                         contention    30 waiters for one ordered lock, in three regions
 *                         loss          writes while one of three regions has a cut link or a slow
 *                                       disk, or is partitioned or killed. The slow disk needs
 *                                       strace and the right to attach it. When this part runs
 *                                       alone, the defaults are --warmup-writes 5000 and
 *                                       --warmup-single 3000
 *                         disks         writes in three regions with syncs of 3 and 8 ms. It needs
 *                                       Linux 5.19
 *                         width         the command beside etcdctl, calls on all keys, an event's
 *                                       delay, the Python client and a contended lock, without
 *                                       delays. When this part runs alone, the defaults are
 *                                       --warmup-writes 5000 and --warmup-single 500
 *   --rows LIST         of width; default all: get, count, list, export, backup, import, event,
 *                       python, lock, watched (writes with a watcher at each server), and
 *                       count-delay to import-delay (another client's write during that call)
 *   --keys LIST         of width, each number on new clusters; default 1000,100000
 *   --store NAME        of Epoxy in width: redis (the default) or postgres
 *   --only reads        only the reads under a write load, across regions. The defaults are then
 *                       --pairs 3 and --warmup-writes 5000
 *   --only tail         only the writes of 16 clients a region, with and without conflicts. Each
 *                       cluster has its rounds in a row, and the default is --pairs 3
 *   --baseline COMMIT   also measure the build of this commit, or the built checkout in this
 *                       folder, in the same rounds
 *   --pairs N           the rounds; default 5
 *   --seconds N         of each run, which follows a ramp of a fifth of that time. A region's fault
 *                       lasts half as long; default 10
 *   --warmup-writes N   from 64 clients; default 100000. The other workloads are warmed up with a
 *                       share of this count
 *   --warmup-single N   writes from one client; default 20000
 *   --out FILE          default .epoxy/etcd-TIME.json. The charts have the same name with .svg
 *                       (latency), -loss.svg (all faults) and -kill.svg (the killed region)
 *   --from FILE         measure nothing: print the tables of this JSON file, and draw its charts
 *   --port N            the first of 130; default 16100
 */
import { readOptions } from "../scripts/options.mjs";
import { compare } from "./etcd/compare.ts";
import { readResults, writeCharts } from "./etcd/files.ts";
import { reportOf } from "./etcd/report.ts";
import { optionTypes, settingsOf } from "./etcd/settings.ts";
import { runBenchmark } from "./paired/run.ts";

const options = readOptions(import.meta.url, optionTypes);

await runBenchmark(async (signal) => {
  const settings = settingsOf(options);
  const results =
    settings.from === null ? await compare(settings, signal) : readResults(settings.from);
  for (const chart of writeCharts(settings.from ?? settings.out, results))
    console.error(`a chart is in ${chart}`);
  // The process exits next, which would cut off a write to a pipe.
  await new Promise((resolve) => process.stdout.write(`${reportOf(results)}\n`, resolve));
});

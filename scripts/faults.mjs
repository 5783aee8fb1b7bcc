// `npm run faults -- CAMPAIGN [OPTIONS]`: sets everything up, then runs a campaign of test/faults.
import { runAfterSetup } from "./run-after-setup.mjs";

const campaigns = [
  {
    name: "torture",
    folder: "torture",
    what: "crashes, partitions and disk faults on real processes",
  },
  {
    name: "stack",
    folder: "stack",
    what: "the client library's promises under faults",
    nodeOptions: ["--max-semi-space-size=64"],
  },
  {
    name: "slowdown",
    folder: "slowdown",
    what: "how much one region's fault delays the others",
    nodeOptions: ["--max-semi-space-size=64"],
  },
  {
    name: "clients",
    folder: "clients",
    what: "the TypeScript, Python and Go clients under faults",
  },
  { name: "fuzz", folder: "fuzz", what: "forged peer messages and malformed requests" },
  { name: "cost", folder: "fuzz/cost", what: "inputs whose cost grows faster than their size" },
];

const [given = "--help"] = process.argv.splice(2, 1);
const wanted = given === "fuzz" && process.argv.includes("--cost") ? "cost" : given;
const campaign = campaigns.find(({ name }) => name === wanted);
const usage = [
  "Usage: npm run faults -- CAMPAIGN [OPTIONS]",
  ...campaigns.map(({ name, what }) => `  ${name.padEnd(10)}${what}`),
  "Each campaign lists its options with --help.",
].join("\n");

if (campaign !== undefined)
  await runAfterSetup(`test/faults/${campaign.folder}/main.ts`, campaign.nodeOptions);
else if (given === "--help" || given === "-h") console.log(usage);
else {
  console.error(`There is no campaign "${given}".\n${usage}`);
  process.exitCode = 2;
}

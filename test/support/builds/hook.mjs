// Other builds for tests, loaded by `node --import` before a server. Each process reads the file
// $EPOXY_TEST_BUILDS when it starts. With a line `NAME previous`, the datacenter NAME accepts only
// version 1 of the peer messages. With `NAME next`, it knows one more format of the cluster.
// The paths that other datacenters request are appended to $EPOXY_TEST_BUILDS.paths.
import { subscribe } from "node:diagnostics_channel";
import { appendFileSync, readFileSync } from "node:fs";
import { register } from "node:module";

const file = process.env.EPOXY_TEST_BUILDS;
const at = process.argv.indexOf("--name");
const name = at < 0 ? null : process.argv[at + 1];
const lines = readFileSync(file, "utf8").split("\n");
const build = ["previous", "next"].find((each) => lines.includes(`${name} ${each}`));
if (build !== undefined) register("./loader.mjs", import.meta.url, { data: build });

subscribe("http.server.request.start", ({ request: { url } }) => {
  if (/^(\/v[12]\/epoxy\/message|\/epoxy\/question)$/.test(url))
    appendFileSync(`${file}.paths`, `${url}\n`);
});

#!/usr/bin/env node
// Runs the build if it is up to date, and the sources otherwise. So a checkout works without a
// build, but starts more slowly.
import { distIsCurrent } from "../scripts/build.mjs";

const isService = ["start", "server", "worker", "consul-gateway"].includes(process.argv[2] ?? "");
// For a service SIGHUP means a reload, so it must not end one that is still loading its modules.
if (isService) process.on("SIGHUP", () => undefined);

if (distIsCurrent()) {
  // The bundle starts sooner, but the stack traces in a service's log should name each module.
  await import(isService ? "../dist/cli/main.js" : "../dist/cli-bundle/main.js");
} else {
  try {
    const { register } = await import("tsx/esm/api");
    register();
  } catch (error) {
    if (error.code !== "ERR_MODULE_NOT_FOUND") throw error;
    console.error(
      "epoxy: this checkout is not set up yet. Run `npm start` to set it up and start a cluster, or `npm run setup` to only set it up.",
    );
    process.exit(1);
  }
  await import("./main.ts");
}

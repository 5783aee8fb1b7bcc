import { builds, testBuild } from "./builds.ts";
import { testInterrupted } from "./interrupted.ts";
import { startDatabase } from "./postgres.ts";

for (const commit of builds.postgres) testBuild(commit, startDatabase);
testInterrupted("postgres", startDatabase);

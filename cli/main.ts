/**
 * The `epoxy` command line. The code of a command is loaded only when it runs, so that a `get` does
 * not wait for a server's libraries.
 */
import "./prepare-process.ts";

// Static imports would be linked first, and Node 24 opens standard error when it links node:util.
const [{ whyUnreadable }, { exit }, { note }, { run }] = await Promise.all([
  import("../lib/input/unreadable.ts"),
  import("./exit.ts"),
  import("./output.ts"),
  import("./run.ts"),
]);

// `epoxy list | head` closes the pipe early, which is not an error. A command that has started
// processes handles SIGHUP and stops them, as when its terminal is closed.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") {
    note(`epoxy: cannot write to standard output: ${whyUnreadable(error)}`);
    process.exit(exit.error);
  }
  if (!process.emit("SIGHUP", "SIGHUP")) process.exit(process.exitCode ?? exit.done);
});

await run(process.argv.slice(2));

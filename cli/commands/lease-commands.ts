/** The commands about leases: their names, arguments and help. */
import { Command, type ParseOptionsResult } from "commander";
import { withClientOptions } from "../client-options.ts";

const lockHelp = `
Everything from the command's name on belongs to the command. The variable EPOXY_LOCK_TOKEN has the
fencing token, which grows with each holder. EPOXY_LOCK_LEASE has the holder's lease, and
EPOXY_LOCK_SLOT its slot in a semaphore, counted from 0.

Signals are passed on to the command and all its descendants, and the lock is held until all of
these have exited. They get SIGTERM when the lock may soon be lost, and SIGKILL when it may be
lost. A lost lock is reported on standard error, and the exit code is then never 0.

If epoxy lock itself gets SIGKILL, a guard process kills all of the command's processes, and the
lock expires after --ttl. A daemon that starts its own session (setsid) is never signalled or waited
for. An orphaned process can escape too, on macOS or at a terminal: see docs/cli.md.

Locks are not reentrant, so the command must not take the same lock again.

Example:
  epoxy lock --wait 1m nightly-report -- ./report.sh --all`;

/**
 * Commander's passThroughOptions stops at the first operand, but our options may also follow the
 * key.
 */
class LockCommand extends Command {
  override parseOptions(args: string[]): ParseOptionsResult {
    return super.parseOptions(withSeparator(this, args));
  }
}

export function registerLeaseCommands(program: Command): void {
  const lock = new LockCommand("lock")
    .copyInheritedSettings(program)
    .arguments("<key> <command...>");
  program.addCommand(lock);
  withClientOptions(lock)
    .usage("[options] <key> [--] <command...>")
    .description(
      "run a command while holding a lock; exits with the command's code, or with 3 if the lock is not free",
    )
    .option(
      "--wait <duration>",
      "how long to wait for the lock, also during an outage (default: until it is free)",
    )
    .option(
      "--ttl <duration>",
      "how long the lock outlives this process if it is killed (default: 15s)",
    )
    .option("--limit <holders>", "make it a semaphore for this many holders (default: 1)")
    .option("--ordered", "keep the turn however long it takes (default: it passes on after 1s)")
    .option(
      "--owner <text>",
      "what epoxy lock-status shows (default: HOST:PID with --limit or --ordered, otherwise locked)",
    )
    .addHelpText("after", lockHelp)
    .action(async (...all) => (await import("./lock.ts")).lock(...all));
  withClientOptions(program.command("lock-status <key>"))
    .description("show who holds a lock or semaphore, and who waits in its queue")
    .option("--base64", "the key is given in base64")
    .addHelpText("after", "\nExample:\n  epoxy lock-status nightly-report")
    .action(async (...all) => (await import("./lock-status.ts")).lockStatus(...all));
  const lease = program
    .command("lease")
    .description("grant, renew, revoke and list leases, with which keys expire");
  withClientOptions(lease.command("grant [ttl]"))
    .description("grant a lease and print its id")
    .option(
      "--ttl <duration>",
      "how long it lasts without a renewal, in place of the argument (default: 15s)",
    )
    .addHelpText("after", "\nExample:\n  epoxy lease grant 60s")
    .action(async (...all) => (await import("./lease.ts")).grant(...all));
  withClientOptions(lease.command("renew <lease>"))
    .description("restart the TTL of a lease; exit code 3 if it has expired or was revoked")
    .addHelpText("after", "\nExample:\n  epoxy lease renew 4f2a9c01b7d83e5566aa0192c3d4e5f6")
    .action(async (...all) => (await import("./lease.ts")).renew(...all));
  withClientOptions(lease.command("revoke <lease>"))
    .description("revoke a lease and delete its keys; exit code 3 if it no longer exists")
    .addHelpText("after", "\nExample:\n  epoxy lease revoke 4f2a9c01b7d83e5566aa0192c3d4e5f6")
    .action(async (...all) => (await import("./lease.ts")).revoke(...all));
  withClientOptions(lease.command("list"))
    .description(
      "list the leases as this datacenter knows them: id, TTL, and the approximate seconds left",
    )
    .addHelpText("after", "\nExample:\n  epoxy lease list")
    .action(async (...all) => (await import("./lease.ts")).list(...all));
}

/**
 * Inserts `--` before the second operand, which is the name of the command to run, unless one comes
 * earlier.
 */
function withSeparator({ options }: Command, args: readonly string[]): string[] {
  let operands = 0;
  for (let at = 0; at < args.length && args[at] !== "--"; at++) {
    const arg = args[at] as string;
    if (options.some(({ long, required }) => required && long === arg)) at++;
    else if (!/^-[^\d.]/.test(arg) && ++operands === 2)
      return [...args.slice(0, at), "--", ...args.slice(at)];
  }
  return [...args];
}

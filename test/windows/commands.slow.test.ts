/** The commands that send several requests. */
import assert from "node:assert/strict";
import { Readable, Writable } from "node:stream";
import { createImportReader } from "../../admin/bulk/import-reads.ts";
import { writeEntries } from "../../admin/formats/import-writes.ts";
import { exit } from "../../cli/exit.ts";
import { applyPlan } from "../../cli/import/apply.ts";
import { createKeySet } from "../../cli/import/key-set.ts";
import { planImport } from "../../cli/import/plan.ts";
import { withIo } from "../../cli/io.ts";
import { run } from "../../cli/run.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";
import { TOLD } from "./interleave.ts";
import { testWindows } from "./keys.ts";

// The virtual clock would not wait for a command to be loaded.
await Promise.all(
  ["cas", "del", "move", "put", "undelete"].map((name) => import(`../../cli/commands/${name}.ts`)),
);

/** In `line`, `from/` and `to/` stand for the folders of the run. */
function testCommand(line, options = {}) {
  testWindows(`epoxy ${line}`, {
    ...options,
    async operate({ prefix, connect }) {
      let printed = "";
      const stdout = new Writable({
        write: (chunk, _encoding, done) => {
          printed += chunk;
          done();
        },
      });
      const io = {
        stdin: Readable.from([]),
        stdout,
        stderr: stdout,
        env: {},
        createClient: connect,
      };
      await withIo(io, () => run(line.replace(/(from|to)\//g, `${prefix}$&`).split(" ")));
      assert.ok([exit.done, exit.conditionNotMet].includes(io.exitCode), printed);
      return io.exitCode === exit.done ? "done" : TOLD;
    },
  });
}

const targets = ["from/a", "to/a"];
const occupied = ({ client, prefix }) => client.put(`${prefix}to/a`, "5");
const deleted = ({ client, key }) => client.put(key, "7").then(() => client.delete(key));

testCommand("del from/a");
testCommand("cas from/a --expect 1 --value 2 --keep-ttl");
testCommand("put from/a 2 --keep-consul-header");
testCommand("mv from/a to/a", { targets });
testCommand("mv from/ to/ --prefix --overwrite", { targets, prepare: occupied });
testCommand("cp from/ to/ --prefix --overwrite", { targets, prepare: occupied });
testCommand("undelete from/ --prefix --since 1970-01-02", { prepare: deleted });

// It begins after the file has been read, which the virtual clock would not wait for.
for (const ifAbsent of [true, false])
  testWindows(`an import that ${ifAbsent ? "keeps" : "overwrites"} keys`, {
    targets: ["from/a", "from/b"],
    async operate({ client, prefix }) {
      await writeEntries(
        [["a", "b"].map((name) => ({ key: `${prefix}from/${name}`, value: "2" }))],
        {
          ifAbsent,
          mayBeHeld,
          isLock: () => false,
          readLocal: createImportReader(client, { prefix, keyCount: 2, read: "local" }),
          commandsMax: 1,
          requestsMax: 1,
          toShortWire: (text) => text,
          onProgress() {},
          read: createImportReader(client, { prefix, keyCount: 2 }),
          propose: async (commands) => (await client.propose(commands)).results,
        },
      );
    },
  });

// It overwrites `a`, which has a TTL, creates `b`, and prunes `c`.
testWindows("an import with --prune", {
  targets: ["from/a", "from/b", "from/c"],
  prepare: ({ client, prefix }) => client.put(`${prefix}from/c`, "1"),
  async operate({ client, prefix }) {
    const source = createKeySet();
    for (const name of ["a", "b"]) source.set(`${prefix}from/${name}`, "2");
    const plan = await planImport(client, source, {
      prefix: `${prefix}from/`,
      overwrite: true,
      prune: true,
    });
    return applyPlan(client, plan).then(
      () => "done",
      (error) => (error.exitCode === exit.conditionNotMet ? TOLD : Promise.reject(error)),
    );
  },
});

/**
 * OpenTofu with the guide's backend, in two datacenters. It uses only the built-in provider, so it
 * downloads nothing.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { getText, startGateways } from "./gateways.ts";
import { blockWith, tokenOf } from "./guide.ts";
import { createShell, holdUntil, needs } from "./shell.ts";

const RESOURCES = `
resource "terraform_data" "step" {
  provisioner "local-exec" { command = "${holdUntil("go")}" }
}
output "content" {
  value     = file("content")
  sensitive = true
}`;

test("OpenTofu shares its state between datacenters", needs("tofu"), async (t) => {
  const shells = [0, 1].map(() =>
    createShell(t, { CONSUL_HTTP_TOKEN: tokenOf("OpenTofu"), TF_CLI_ARGS: "-no-color" }),
  );
  const [here, there] = shells;
  const addresses = await startGateways(t);
  for (const [i, { write, run }] of shells.entries()) {
    write("main.tf", blockWith('backend "consul"', [addresses[i]]) + RESOURCES);
    write("content", "small");
    await run("tofu init");
  }

  await t.test(
    "an apply locks the state for the other datacenter, which then finds nothing to change",
    async () => {
      const apply = here.start("tofu apply -auto-approve");
      await apply.prints("(local-exec): holding");
      assert.match(
        await there.run("tofu plan", 1),
        /Error acquiring the state lock.*OperationTypeApply/s,
      );
      here.write("go");
      await apply.exits();
      assert.match(await there.run("tofu plan"), /No changes/);
    },
  );

  await t.test(
    "a state above 512 KiB is split, and its parts are deleted when it shrinks",
    async () => {
      const countParts = async () =>
        (await getText(addresses[2], "/v1/kv/tofu/?keys")).split("/tfstate.").length - 1;
      const large = "0123456789".repeat(70_000);
      there.write("content", large);
      await there.run("tofu apply -auto-approve");
      assert.equal(await countParts(), 2);
      assert.ok((await here.run("tofu output -raw content")) === large);
      await here.run("tofu apply -auto-approve");
      assert.equal(await countParts(), 0);
    },
  );
});

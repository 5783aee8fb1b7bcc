/** The command line of the gateway's unit, without systemd. */
import { test } from "node:test";
import { textOf } from "../../support/doc-blocks.ts";
import { assertGatewayServes } from "../gateway-process.ts";

test("the unit starts a Consul gateway with the variables of the guide", (t) => {
  const unit = textOf("deploy/systemd/epoxy-consul-gateway.service");
  const file =
    /consul-gateway\.env <<EOF\n(.*?)\nEOF/s.exec(textOf("docs/operating/install.md"))?.[1] ?? "";
  const lines = [...(unit.match(/(?<=^Environment=).*/gm) ?? []), ...file.split("\n")];
  const env = Object.fromEntries(lines.map((line) => line.split("=")));
  const command = /^ExecStart=epoxy (.*)/m.exec(unit)?.[1] ?? "";
  const expanded = command.replaceAll(/\$\{?(\w+)\}?/g, (_, name) => env[name] ?? "");
  return assertGatewayServes(t, { args: expanded.trim().split(" "), env, isMutual: false });
});

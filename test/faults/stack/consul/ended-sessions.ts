/** Requests that follow the end of a session at once, and so race with the release of its locks. */
import { eventually, insist, type Work } from "../workload/work.ts";
import { type Consul, textOf } from "./client.ts";

export async function consulEndedSessions(work: Work, consul: Consul, expiresSession: boolean) {
  const { stack, rng, prefix } = work;
  const written: string[] = [];
  const outlive = async (name: string, end: "expiry" | "revocation" | "destroy") => {
    const key = `${prefix}${name}/written`;
    const unwritten = `${prefix}${name}/read`;
    const id = await consul.createSession({ TTL: "10s", Behavior: "delete" });
    const [{ text }] = await Promise.all(
      [key, unwritten].map((each) => consul.send("PUT", `kv/${each}?acquire=${id}`, "held")),
    );
    let index = 0;
    const hasEnded = async () => {
      const reply = await consul.send("GET", `session/info/${id}?index=${index}&wait=5s`);
      if (reply.status === "ok") index = reply.index;
      return reply.text === "[]";
    };
    const follow = async () => {
      if (!(await eventually(stack, hasEnded, 20)))
        return stack.violation(`the session ${id} outlives its ${end}`);
      const [pair] = await Promise.all([
        consul.read(unwritten),
        consul.insist("PUT", `kv/${key}`, "later"),
      ]);
      if (pair !== undefined)
        stack.violation(
          `${unwritten} was read after the ${end} of its session: ${JSON.stringify(pair)}`,
        );
      written.push(key);
      if (text === "true") stack.count(`consul write after a session's ${end}`);
    };
    await Promise.all([
      follow(),
      end === "destroy" && consul.insist("PUT", `session/destroy/${id}`),
      end === "revocation" &&
        insist(stack, () => work.client().revokeLease(id.replaceAll("-", ""))),
    ]);
  };
  const repeat = async () => {
    for (let count = 0; await work.rest(2_000); count++)
      await outlive(`${count}`, rng.pick(["revocation", "destroy"]));
  };
  await Promise.all([repeat(), expiresSession && outlive("expiring", "expiry")]);
  return async () => {
    for (const key of written) {
      const pair = await consul.read(key);
      if (textOf(pair) !== "later" || pair?.Session !== undefined)
        stack.violation(
          `${key} was written after its session had ended, and is now ${JSON.stringify(pair ?? null)}`,
        );
    }
  };
}

/**
 * A program that compiled with 0.5.0, which added options but no method. Nothing runs it. No
 * statement may be changed to make a later release pass.
 */
import { type ClientMethods, createClient } from "../../epoxy-client/src/client.ts";

export const connect = (readToken: () => string) =>
  createClient({
    endpoints: ["http://127.0.0.1:7110"],
    token: readToken,
    readFromLearners: true,
    writeMethod: "POST",
  });

/** Declaration files that TypeScript generates from a program can name this type. */
export const declared: ClientMethods<"base"> = connect(() => "token");

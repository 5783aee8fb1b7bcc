/** The cases of every file in suites/. */
import { readdirSync } from "node:fs";
import type { TortureCase } from "./case.ts";

const folder = new URL("suites/", import.meta.url);
const files = readdirSync(folder).filter((file) => file.endsWith(".ts"));

export const suites: readonly { readonly suite: string; readonly cases: readonly TortureCase[] }[] =
  await Promise.all(
    files.sort().map(async (file) => ({
      suite: file.slice(0, -3),
      cases: (await import(new URL(file, folder).href)).cases,
    })),
  );

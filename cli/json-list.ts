/**
 * Prints one JSON document whose list is written page by page, because all pages may not fit into
 * memory.
 */
import { inJson } from "../admin/formats/json-lines.ts";
import { drained, line, write } from "./output.ts";

export type JsonList = {
  add(items: readonly object[]): Promise<undefined>;
  /** @param rest the fields after the list, at least one */
  end(rest: object): void;
};

export function createJsonList(field: string): JsonList {
  let before = `{"${field}":[`;
  return {
    async add(items) {
      if (items.length > 0) {
        write(before + inJson(items).slice(1, -1));
        before = ",";
      }
      await drained();
    },
    end: (rest) => line(`${before === "," ? "" : before}],${inJson(rest).slice(1)}`),
  };
}

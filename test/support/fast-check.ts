/**
 * fast-check with the seed of the tests. Imported directly, it would draw a new seed for every
 * property.
 */
import fc from "fast-check";
import { seed } from "./seed.ts";

fc.configureGlobal({ seed });

export { fc };

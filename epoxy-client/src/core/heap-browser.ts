/** Replaces heap.ts in bundles for browsers, which do not reveal the state of their heap. */

export const exhaustedHeapMib = (): null => null;

/**
 * The bounds of messages and stored records. Other builds enforce them, so they cannot be tuned.
 */
export const wireLimits = {
  peerRequestsMax: 1024,
  /** How far a ballot's counter may be above the highest one seen. */
  ballotJumpMax: 2 ** 32,
  depsExplicitMax: 100_000,
  /** Names, addresses, messages, cursors, and a request passed on to the coordinator. */
  textBytesMax: 4 * 1024 * 1024,
  /**
   * The elements in all lists of structures of one message. This bounds the memory that decoding
   * takes.
   */
  messageElementsMax: 1024 * 1024,
  /** The most that the codec encodes. Older builds decode no more than 64 MiB. */
  codecBytesMax: 64 * 1024 * 1024,
  frontierMax: 8191,
  /** The end-of-epoch digests that a replica keeps, for learners that request them late. */
  epochEndsKept: 64,
} as const;

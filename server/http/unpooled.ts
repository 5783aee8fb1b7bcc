/**
 * Node allocates small Buffers as slices of a pool of up to 64 KiB. A slice in a cache would retain
 * its whole pool, so this copies it.
 */
export function unpooled(bytes: Buffer): Buffer {
  if (bytes.length === bytes.buffer.byteLength) return bytes;
  const own = Buffer.allocUnsafeSlow(bytes.length);
  own.set(bytes);
  return own;
}

/** @param sorted ascending  @param share from 0 to 1  @returns 0 for an empty list */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0;
}

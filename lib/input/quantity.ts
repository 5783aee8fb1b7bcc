/**
 * A count with the words that agree with it: "1 key", "2 keys", "1 key was", "2 keys were". The
 * digits are not grouped, since scripts read these numbers.
 */
export function quantity(count: number, singular: string, plural = `${singular}s`): string {
  return `${count} ${count === 1 ? singular : plural}`;
}

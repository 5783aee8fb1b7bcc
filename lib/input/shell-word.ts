/** Quotes a word for a POSIX shell or zsh, which expands a leading `=`, if it needs quoting. */
export function shellWord(word: string): string {
  return /^(?!=)[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

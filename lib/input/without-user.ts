/**
 * The URL without its user and password, for messages and for clients that send neither. If the
 * text is not an http URL, everything up to the last "@" is removed, since a password may contain
 * any character.
 */
export function withoutUser(url: string): string {
  const isHttp = /^https?:\/\//i.test(url) && URL.canParse(url);
  return isHttp
    ? url.replace(/^(\w+:\/\/)[^/\\?#]*@/, "$1")
    : url.replace(/^([a-z][a-z\d+.-]*:\/\/)?.*@/is, "$1");
}

/** A URL that was refused, for the message. Its query may hold a secret too. */
export function quoteUrl(url: string): string {
  return JSON.stringify(
    withoutUser(url)
      .replace(/[?#].*/s, "")
      .slice(0, 80),
  );
}

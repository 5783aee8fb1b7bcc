/** Parses `allowedOrigins` into the form that access/origins.ts matches. */
import { quoteUrl } from "../../lib/input/without-user.ts";

type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };

/** A wildcard directly below a top-level domain would admit sites that anyone can register. */
const WILDCARD = /^[^*]+:\/\/\*\.(localhost|[^*.:]+(\.[^*.:]+)+)(:\d+)?$/;
/** Apps and browser extensions have their own schemes, for which `URL` computes no origin. */
const APP_ORIGIN =
  /^(?!(?:https?|wss?|ftp|file):)[a-z][a-z0-9+.-]*:\/\/[a-z0-9._-]+(?::\d+)?(?=\/?$)/;

export function parseOrigins(text: string, { problems, warnings }: Diagnostics): string[] {
  const given = text.split(",").flatMap((each) => each.trim() || []);
  return given.flatMap((each) => {
    if (each === "*") return each;
    const origin = originOf(each.startsWith(".") ? `https://*${each}` : each);
    if (origin === null) {
      problems.push(
        `allowed-origins must be origins like https://app.example or https://*.example.org, or *, with commas between: ${quoteUrl(each)}`,
      );
      return [];
    }
    if (!origin.includes("*") || WILDCARD.test(origin)) return origin;
    // Only a warning, since released versions start with such an entry.
    warnings.push(
      `allowed-origins ${quoteUrl(each)} matches no origin: a wildcard must be the whole first label before a domain, as in https://*.example.org`,
    );
    return [];
  });
}

function originOf(text: string): string | null {
  const { origin, href } = URL.canParse(text) ? new URL(text) : { origin: "null", href: "" };
  if (/^https?:/.test(origin) && href === `${origin}/`) return origin;
  return APP_ORIGIN.exec(text.toLowerCase())?.[0] ?? null;
}

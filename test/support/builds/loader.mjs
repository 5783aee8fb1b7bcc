// Changes one constant of the sources or the build. It runs in the server's module loader thread.
const CHANGES = {
  previous: ["wire/versioned", /\[\.\.\.\w+\.keys\(\)\]/, "[1]"],
  next: ["format", /\bnewest: ?(?=Math\.max)/, "$&1 + "],
};

let change;
export function initialize(build) {
  change = CHANGES[build];
}

export async function load(url, context, nextLoad) {
  const [module, pattern, replacement] = change;
  const loaded = await nextLoad(url, context);
  if (!new RegExp(`/protocol/${module}\\.(js|ts)(\\?.*)?$`).test(url)) return loaded;
  const source = `${loaded.source}`.replace(pattern, replacement);
  if (source === `${loaded.source}`) throw new Error(`${url} does not match ${pattern}`);
  return { ...loaded, source };
}

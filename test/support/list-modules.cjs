// Preload it with --require. At its exit, the process writes the URLs of all scripts that it has
// loaded, including Node's own, as JSON to standard error.
process.on("exit", () => {
  const session = new (require("node:inspector").Session)();
  const urls = [];
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => urls.push(params.url));
  session.post("Debugger.enable");
  session.disconnect();
  require("node:fs").writeSync(2, JSON.stringify(urls));
});

/** The commands that index.ts describes. */
import { once } from "node:events";
import { attachNode, buildImages, loadImages, startNode } from "./index.ts";

const [command, ...words] = process.argv.slice(2);

try {
  if (command === "up") {
    const images = await buildImages();
    const node = await startNode(images);
    console.log(
      `The node is up, with ${images.epoxy}, ${images.epoxyNext}, ${images.valkey} and ${images.temporal}.`,
    );
    console.log(
      `Its folder is ${node.folder}. To stop it, press Ctrl-C or run: kill ${process.pid}`,
    );
    await Promise.race([once(process, "SIGINT"), once(process, "SIGTERM")]);
    await node.stop();
  } else if (command === "load") {
    await loadImages(attachNode(), await buildImages());
  } else if (command === "run" && words.length > 0) {
    const child = attachNode().spawn(words.join(" "), { stdio: "inherit" });
    for (const signal of ["SIGINT", "SIGTERM"] as const)
      process.on(signal, () => child.kill(signal));
    const [code] = await once(child, "exit");
    process.exitCode = code ?? 1;
  } else {
    throw new Error("usage: node --import tsx test/deploy/node/main.ts up | load | run SCRIPT");
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}

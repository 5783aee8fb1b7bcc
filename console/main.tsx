/**
 * The entry point of the web console. scripts/bundle-console.mjs bundles it, and
 * server/routes/console-files.ts serves it.
 */
import "./ui/base.css";
import "./ui/components.css";
import { render } from "preact";
import { App } from "./frame/app.tsx";

render(<App />, document.getElementById("console") as HTMLElement);

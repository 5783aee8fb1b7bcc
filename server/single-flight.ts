export { singleFlight } from "../proposals/core/single-flight.ts";

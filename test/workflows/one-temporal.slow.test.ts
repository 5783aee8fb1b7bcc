/**
 * All suites that need a Temporal share one, in this order: the first needs it empty, and the last
 * removes its search attributes for a while.
 * One alone: `node --import tsx --test test/workflows/one-temporal/replica.ts`.
 */
import "./one-temporal/clock-check.ts";
import "./one-temporal/replica.ts";
import "./one-temporal/demotion.ts";
import "./one-temporal/server-client.ts";
import "./one-temporal/names.ts";
import "./one-temporal/bootstrap.ts";
import "./one-temporal/coordinator.ts";
import "./one-temporal/takeover.ts";
import "./one-temporal/operators.ts";
import "./one-temporal/continue-as-new.ts";
import "./one-temporal/requests.ts";

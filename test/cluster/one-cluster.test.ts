/**
 * To start a cluster takes longer than most of these suites, so they share one, in this order: the
 * first finds no key, and the last leaves a datacenter without its memory. One alone:
 * `node --import tsx --test test/cluster/one-cluster/keys.ts`.
 */
import "./one-cluster/input.ts";
import "./one-cluster/edge-guide.ts";
import "./one-cluster/learner.ts";
import "./one-cluster/metrics.ts";
import "./one-cluster/docs.ts";
import "./one-cluster/temporal.ts";
import "./one-cluster/desired.ts";
import "./one-cluster/keys.ts";
import "./one-cluster/services.ts";
import "./one-cluster/seats.ts";
import "./one-cluster/contract.ts";
import "./one-cluster/proposer.ts";
import "./one-cluster/faults.ts";

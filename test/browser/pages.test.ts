/**
 * All pages over one cluster, in this order: the last tests stop processes and change the
 * membership. Each file also runs by itself, with `node --import tsx --test FILE`. That serves the
 * console as it was last built, so run `npm run build` first.
 */
import "./one-cluster/client.ts";
import "./one-cluster/temporal-ui.ts";
import "./one-cluster/console/frame.ts";
import "./one-cluster/console/faults.ts";
import "./one-cluster/console/keys.ts";
import "./one-cluster/console/move.ts";
import "./one-cluster/console/changes.ts";
import "./one-cluster/console/undelete.ts";
import "./one-cluster/console/values.ts";
import "./one-cluster/console/key.ts";
import "./one-cluster/console/exact-text.ts";
import "./one-cluster/console/lease-warnings.ts";
import "./one-cluster/console/consul.ts";
import "./one-cluster/console/nginx.ts";
import "./one-cluster/console/leases.ts";
import "./one-cluster/console/learners.ts";
import "./one-cluster/console/health.ts";
import "./one-cluster/console/datacenters.ts";

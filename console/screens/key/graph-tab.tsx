/**
 * The instances of a key. Each owner has a row, time runs to the right, and arrows are
 * dependencies.
 */
import type { JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import type { InstanceNode, KeyView } from "../../../server/console/key-view.ts";
import { useCluster } from "../../core/cluster.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card, Empty } from "../../ui/layout.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";

type Point = { readonly x: number; readonly y: number };

const POLL_MS = 2_000;
const SIZE = { left: 90, lane: 72, step: 96, radius: 11, top: 36 };
const LEGEND = {
  fast: "Fast path",
  slow: "Slow path",
  recovered: "Recovered",
  unknown: "Path known only to its owner",
  open: "Undecided",
};

export function GraphTab({ name }: { readonly name: WireBytes }): JSX.Element {
  const { get } = useSession();
  const { data, error } = useLoad(
    (signal) => get<KeyView>("/console/key", { key: name }, signal),
    [name],
    POLL_MS,
  );
  return (
    <Card title="Dependencies">
      <ErrorNotice error={error} />
      {data === undefined && error === null && <Empty>Loading…</Empty>}
      {data?.instances.length === 0 && (
        <Empty>
          The log has no instance of this key. An instance is dropped one minute after every
          datacenter has executed it.
        </Empty>
      )}
      {data !== undefined && data.instances.length > 0 && (
        <>
          <p class="muted">
            An arrow leads from an instance to one that it depends on. Arrows that follow from
            others are left out.
          </p>
          <Graph instances={data.instances} />
          <ul class="key-legend">
            {Object.entries(LEGEND).map(([kind, label]) => (
              <li key={kind}>
                <svg width="16" height="16" aria-hidden="true">
                  <Shape kind={kind} x={8} y={8} radius={6} />
                </svg>
                {label}
              </li>
            ))}
          </ul>
        </>
      )}
    </Card>
  );
}

function Graph({ instances }: { readonly instances: readonly InstanceNode[] }): JSX.Element {
  const { left, lane, step, top } = SIZE;
  const members = useCluster().data?.cluster.replicas ?? [];
  const ownerOf = (instance: string): number => Number.parseInt(instance, 10);
  const owners = [...new Set(instances.map(({ instance }) => ownerOf(instance)))].sort(
    (a, b) => a - b,
  );
  const pointOf = (name: string): Point => ({
    x: left + step / 2 + step * instances.findIndex(({ instance }) => instance === name),
    y: top + lane * owners.indexOf(ownerOf(name)),
  });
  const width = left + instances.length * step;
  const scroller = useRef<HTMLElement>(null);
  // The newest instance is at the right end.
  useLayoutEffect(() => scroller.current?.scrollTo({ left: width }), [width]);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, so it needs the focus
    <section ref={scroller} class="key-graph" aria-label="Dependency graph" tabIndex={0}>
      {/* biome-ignore lint/a11y/noSvgWithoutTitle: the section names it */}
      <svg width={width} height={top + (owners.length - 1) * lane + 48}>
        <marker
          id="key-graph-tip"
          viewBox="0 0 8 8"
          refX="7"
          refY="4"
          markerWidth="7"
          markerHeight="7"
          orient="auto"
        >
          <path d="M0 0 8 4 0 8z" class="tip" />
        </marker>
        {owners.map((id, row) => (
          <g key={id}>
            <path d={`M${left} ${top + row * lane}H${width}`} class="lane" />
            <text y={top + row * lane + 4}>
              {members.find((member) => member.id === id)?.name ?? `Replica ${id}`}
            </text>
          </g>
        ))}
        {instances.flatMap(({ instance, deps }) =>
          deps.map((to) => (
            <path
              key={`${instance} ${to}`}
              d={arrow(pointOf(instance), pointOf(to))}
              class="edge"
              marker-end="url(#key-graph-tip)"
            />
          )),
        )}
        {instances.map((node) => (
          <Instance key={node.instance} {...node} {...pointOf(node.instance)} />
        ))}
      </svg>
    </section>
  );
}

/** An arrow within one row is curved, so that it passes above the instances in between. */
function arrow(from: Point, to: Point): string {
  const { radius, step } = SIZE;
  const dx = to.x - from.x;
  const dy = to.y - from.y;
  const ux = dx / Math.hypot(dx, dy);
  const uy = dy / Math.hypot(dx, dy);
  const x1 = from.x + ux * radius;
  const y1 = from.y + uy * radius;
  const x2 = to.x - ux * (radius + 2);
  const y2 = to.y - uy * (radius + 2);
  return dy === 0 && Math.abs(dx) > step
    ? `M${x1} ${y1 - 4}Q${(x1 + x2) / 2} ${y1 - 42} ${x2} ${y2 - 4}`
    : `M${x1} ${y1}L${x2} ${y2}`;
}

function Instance({ instance, status, path, what, deps, x, y }: InstanceNode & Point): JSX.Element {
  const { radius } = SIZE;
  const facts = [
    what,
    status,
    ...(path === null ? [] : [`${path} path`]),
    ...(deps.length === 0 ? [] : [`after ${deps.join(" and ")}`]),
  ];
  const content = (
    <>
      <title>{`${instance}: ${facts.join(", ")}`}</title>
      <Shape
        kind={status === "executed" || status === "committed" ? (path ?? "unknown") : "open"}
        x={x}
        y={y}
        radius={radius}
      />
      <text x={x} y={y + radius + 15} class="instance">
        {instance}
      </text>
      <text x={x} y={y + radius + 29} class="what">
        {what}
      </text>
    </>
  );
  // An instance includes the commands on other keys.
  return useSession().may("read") ? (
    <a href={hrefOf("diagnostics", { instance })}>{content}</a>
  ) : (
    <g>{content}</g>
  );
}

function Shape({
  kind,
  x,
  y,
  radius,
}: Point & { readonly kind: string; readonly radius: number }): JSX.Element {
  const corner = kind === "open" ? 0 : radius;
  return (
    <rect
      class={`key-node ${kind}`}
      x={x - radius}
      y={y - radius}
      width={2 * radius}
      height={2 * radius}
      rx={corner}
    />
  );
}

import type { JSX } from "preact";
import { plural } from "../../core/format.ts";
import { Badge, Notice } from "../../ui/notice.tsx";
import { describeTolerance, type Forecast, type Tolerance } from "./tolerance.ts";

/** The fault tolerance before and after a change, side by side. */
export function ForecastView({
  forecast: { before, after, warning },
}: {
  readonly forecast: Forecast;
}): JSX.Element {
  return (
    <>
      <dl class="forecast">
        <Column title="Now" tolerance={before} />
        <Column title="After the change" tolerance={after} />
      </dl>
      {warning !== null && <Notice tone={warning.tone}>{warning.text}</Notice>}
    </>
  );
}

function Column({
  title,
  tolerance,
}: {
  readonly title: string;
  readonly tolerance: Tolerance;
}): JSX.Element {
  const { voters, available, spare } = tolerance;
  return (
    <div>
      <dt>{title}</dt>
      <dd>
        <Badge tone={spare < 0 ? "bad" : spare === 0 ? "warning" : "good"}>
          {describeTolerance(tolerance)}
        </Badge>
      </dd>
      <dd>
        {available} of {plural(voters, "voter")} available
      </dd>
    </div>
  );
}

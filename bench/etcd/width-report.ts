/** The tables of the part `width`, one for each number of keys. */
import { formatNumber } from "../paired/report.ts";
import { ratios } from "../paired/rounds.ts";
import type { CandidateId, Results } from "./results.ts";
import { buildsOf, namesOf, section, spread } from "./tables.ts";
import { widthRows } from "./width-rows.ts";

export function widthSections(results: Results): (string | null)[] {
  const sizes = new Set(results.width?.map(({ keys }) => keys));
  return [...sizes].map((keys) => widthSection(results, keys));
}

function widthSection(results: Results, keys: number): string | null {
  const candidates: CandidateId[] = ["etcd", ...buildsOf(results)];
  const references = candidates.filter((candidate) => candidate !== "epoxy");
  const rows = widthRows.flatMap(({ id, title, figures }) =>
    Object.entries(figures).flatMap(([name, [figureTitle, digits]]) => {
      const byRound = (candidate: CandidateId): number[] =>
        (results.width ?? [])
          .filter((run) => run.row === id && run.keys === keys && run.candidate === candidate)
          .map((run) => run.figures[name] ?? Number.NaN);
      if (byRound("epoxy").length === 0) return [];
      const values = candidates.map((each) =>
        spread(byRound(each).filter(Number.isFinite), digits),
      );
      // An event may arrive before its write's response, and a ratio then has no meaning.
      const multiples = references.map((each) =>
        [...byRound("epoxy"), ...byRound(each)].some((figure) => figure <= 0)
          ? ""
          : spread(ratios(byRound("epoxy"), byRound(each)).filter(Number.isFinite), 2),
      );
      return [[`${title}: ${figureTitle}`, ...values, ...multiples]];
    }),
  );
  const head = [
    "what",
    ...namesOf(results, candidates),
    ...namesOf(results, references).map((name) => `Epoxy / ${name}`),
  ];
  const text = [
    "Each store has three members, without delays. The commands are `epoxy` and `etcdctl`, and etcd's import is a Go program.",
    "The commands that read run first, before the writes of the warm-up add keys.",
  ].join(" ");
  return section(
    `Commands, watches and locks with ${formatNumber(keys)} keys`,
    text,
    head,
    rows,
    1,
  );
}

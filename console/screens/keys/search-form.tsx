import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { hrefOf, navigate } from "../../core/router.ts";
import type { Place } from "./place.ts";

export function SearchForm({
  place: { prefix, search, contains },
}: {
  readonly place: Place;
}): JSX.Element {
  const [text, setText] = useState("");
  const [isInValues, setInValues] = useState(false);
  useLayoutEffect(() => {
    setText(contains || search);
    setInValues(contains !== "");
  }, [search, contains]);
  const submit = (event: Event): void => {
    event.preventDefault();
    navigate(hrefOf("keys", { prefix, [isInValues ? "contains" : "search"]: text }));
  };
  const label = `Part of a ${isInValues ? "value" : "key"}`;
  return (
    <form class="key-search" onSubmit={submit}>
      <select
        aria-label="Search in"
        value={isInValues ? "values" : "keys"}
        onChange={({ currentTarget }) => setInValues(currentTarget.value === "values")}
      >
        <option value="keys">Keys</option>
        <option value="values">Values</option>
      </select>
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        autocapitalize="off"
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      <button type="submit">Search</button>
    </form>
  );
}

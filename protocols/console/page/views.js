// Materialized views with the size, coverage and hits of their states.

import { bytes, counted, element, grouped, percent } from "/elements.js";
import { sqlLine } from "/highlight.js";
import { panel, watch } from "/panels.js";

const known = (column, format) => (row) => (row[column] === null ? "" : format(row[column]));

function definition(row) {
  const count = row.skipped_segments > 0 ? `${counted(row.skipped_segments, "segment")} skipped: ` : "";
  const skipped = row.skip_reason && count + row.skip_reason;
  return element("div", {}, sqlLine(row.definition ?? "", 5000), element("p", { class: "bad" }, skipped));
}

const COLUMNS = [
  ["View", (row) => `${row.view_schema}.${row.view_name}`],
  ["Table", (row) => row.table_name],
  ["Definition", definition, "wide"],
  ["Coverage", known("coverage", (share) => percent(share, 1)), true],
  ["Groups", known("state_rows", grouped), true],
  ["Size", known("state_bytes", bytes), true],
  ["Hits", known("hits", grouped), true],
];

export function materializedViews(main) {
  const empty = "There are no materialized views. Add one with CREATE MATERIALIZED VIEW.";
  return watch(main, [panel("Materialized views", COLUMNS, "SELECT * FROM information_schema.MATERIALIZED_VIEWS", 2000, empty)]);
}

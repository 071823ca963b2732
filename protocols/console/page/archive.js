// Continuous archives with their lag and their restorable times.

import { element } from "/elements.js";
import { panel, watch } from "/panels.js";

const TAGS = { current: "good", late: "warn", failing: "bad" };

const time = (column) => (row) => row[column].slice(0, 19);

function location(row) {
  return element("div", {}, element("code", { class: "clip" }, row.location), element("p", { class: "bad" }, row.details));
}

const ARCHIVES = [
  ["Database", (row) => row.database || "all"],
  ["State", (row) => element("span", { class: `tag ${TAGS[row.state]}` }, row.state)],
  ["Location", location, "wide"],
  ["Lag", (row) => `${row.lag_seconds} s`, true],
  ["From (UTC)", time("from")],
  ["To (UTC)", time("to")],
  ["Gaps", (row) => row.gaps, true],
  ["Keep", (row) => row.keep.toLowerCase()],
];

export function archive(main) {
  return watch(main, [panel("Archives", ARCHIVES, "SHOW ARCHIVE", 2000, "Nothing is archived. Start with ALTER DATABASE SET ARCHIVE TO.")]);
}

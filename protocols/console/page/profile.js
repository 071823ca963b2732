// What a query did, as a tree: expected and real rows, time, what was skipped and by what, encodings and kernels, memory, disk, the network.

import { bar, brief, bytes, counted, element, grouped, percent, time } from "/elements.js";
import { highlighting } from "/highlight.js";
import { statement } from "/panels.js";
import { run } from "/server.js";

/** Expected and real rows that are so many times apart are marked. */
const FAR = 10;

const total = (node) => node.cpu_ms + node.inputs.reduce((sum, input) => sum + total(input), 0);
const most = (node) => Math.max(node.cpu_ms, ...node.inputs.map(most));

/** What a scan did not have to read. */
function skipped(scan) {
  const read = Math.max(0, scan.blocks - scan.blocks_skipped);
  const parts = [
    [scan.blocks_skipped, "skipped", `${grouped(scan.blocks_skipped)} of ${counted(scan.blocks, "block")} skipped by zone maps, with ${grouped(scan.segments_skipped)} of ${counted(scan.segments, "segment")} whole`],
    [read, "read", `${bytes(scan.bytes)} read`],
  ];
  const stack = element("div", { class: "stack", role: "presentation" });
  for (const [count, kind] of parts) {
    const piece = element("span", { class: kind });
    piece.style.flexGrow = count;
    stack.append(piece);
  }
  const found = parts.filter(([count]) => count).map(([, , text]) => text);
  if (scan.blocks_by_index) found.push(`${counted(scan.blocks_by_index, "block")} answered by a bitmap index`);
  found.push(`${percent(scan.rows_selected, scan.rows)} of ${counted(scan.rows, "row")} passed`);
  return element("div", {}, stack, ...found.map((text) => element("div", {}, text)));
}

/** What each leaf did for a fragment, as the notes of its root have it. */
function leaves(notes) {
  const found = notes.map((note) => /^leaf (\S+): rows=(\d+) sent=(\d+)B wall=(.+)$/.exec(note)).filter(Boolean);
  const sent = found.reduce((sum, [, , , size]) => sum + Number(size), 0);
  const lines = found.map(([, leaf, rows, size, wall]) => element("div", {}, `${leaf}: ${counted(rows, "row")}, ${bytes(size)}, ${wall}`));
  return found.length ? element("div", {}, element("div", {}, `${bytes(sent)} in all`), ...lines) : undefined;
}

/** The facts of a node: what they are about, and what they are. */
function facts(node) {
  const about = (kind) => node.notes.filter((note) => kind.test(note));
  const [columns, disk, leaf] = [/^(filtered|read) /, /^on disk: /, /^leaf /];
  const rest = node.notes.filter((note) => ![columns, disk, leaf].some((kind) => kind.test(note)));
  const groups = Object.entries(node.groups).map(([strategy, count]) => `${strategy}: ${counted(count, "group")}`);
  const list = (texts) => (texts.length ? element("div", {}, ...texts.map((text) => element("div", {}, text))) : undefined);
  return [
    ["Does", list([...(node.title.length > 160 ? [node.title] : []), ...node.details])],
    ["Skipped and read", node.scan ? skipped(node.scan) : undefined],
    ["Encodings and kernels", list(about(columns))],
    ["How", list([...groups, ...rest])],
    ["Memory", node.memory_bytes ? bytes(node.memory_bytes) : undefined],
    ["Spilled to disk", list(about(disk).map((note) => note.replace(disk, "")))],
    ["Sent by leaves", leaves(node.notes)],
  ].filter(([, value]) => value !== undefined);
}

function tree(node, all, longest) {
  const ratio = Math.max(node.rows, 1) / Math.max(node.expected_rows, 1);
  const times = (many) => `${brief(many)} × `;
  const off = ratio > FAR ? `${times(ratio)}more than expected` : ratio < 1 / FAR ? `${times(1 / ratio)}fewer than expected` : "";
  const expected = element("span", { class: "dim" }, `, ${grouped(node.expected_rows)} expected`);
  // An exchange within one process counts nothing.
  const rows = node.batches || node.rows ? [counted(node.rows, "row"), off ? element("span", { class: "tag warn" }, off) : expected] : [];
  const summary = element(
    "summary",
    {},
    element("span", { class: "what" }, node.title.slice(0, 160)),
    element("span", { class: "rows" }, ...rows),
    element("span", { class: "time" }, bar(node.cpu_ms / longest, "hot"), time(node.cpu_ms)),
  );
  const known = facts(node).flatMap(([title, value]) => [element("dt", {}, title), element("dd", {}, value)]);
  const inputs = node.inputs.map((input) => element("li", {}, tree(input, all, longest)));
  // The shape of the plan is always there; only the facts of parts that took little fold.
  const part = element("details", { open: Boolean(node.scan) || total(node) >= all / 20 }, summary, element("dl", {}, ...known));
  return element("div", {}, part, inputs.length ? element("ul", {}, ...inputs) : undefined);
}

/** A profile as the server has it. */
export function drawn(found) {
  const all = found.plans.reduce((sum, { plan }) => sum + total(plan), 0);
  const longest = Math.max(...found.plans.map(({ plan }) => most(plan))) || 1;
  const figures = [
    ["Executed in", time(found.executed_ms)],
    ["Planned in", found.planned_ms ? time(found.planned_ms) : ""],
    ["Processor time", time(all)],
    ["Memory", bytes(found.peak_memory_bytes)],
    ["Kernels", found.kernels],
    ["Partitions", found.partitions ?? ""],
  ];
  const shown = figures.filter(([, value]) => value).map(([title, value]) => element("div", {}, element("dt", {}, title), element("dd", {}, value)));
  const plans = found.plans.map(({ purpose, plan }) =>
    element("section", { class: "tree", "aria-label": purpose }, found.plans.length > 1 ? element("h3", {}, purpose) : undefined, tree(plan, all, longest)),
  );
  return element("div", { class: "profile" }, element("dl", { class: "figures" }, ...shown), ...plans);
}

/** The view; its argument is the query, which waits for the button unless a click on this page has asked for it. */
export function profile(main, { argument, go, clicked }) {
  const area = element("textarea", { id: "query", spellcheck: "false", "aria-label": "Query to profile", placeholder: "SELECT ..." });
  area.value = argument;
  const shown = element("div", { id: "profile", "aria-live": "polite" });
  let running;
  const stop = element("button", { type: "button", disabled: true, onclick: () => running?.cancel() }, "Cancel");
  const start = async () => {
    const sql = area.value.trim().replace(/;\s*$/, "");
    if (!sql || running) return;
    history.replaceState(null, "", `#/profile/${encodeURIComponent(sql)}`);
    shown.replaceChildren(element("p", { class: "dim" }, "Running …"));
    const asked = `EXPLAIN (ANALYZE, FORMAT JSON) ${sql}`;
    running = run(asked, { single: true });
    stop.disabled = false;
    try {
      const answer = await running.answer;
      const found = answer.results.at(-1)?.plan;
      shown.replaceChildren(answer.error ? element("p", { class: "bad", role: "alert" }, answer.error.message) : drawn(JSON.parse(found)));
    } catch (error) {
      shown.replaceChildren(element("p", { class: "bad", role: "alert" }, error.message));
    }
    running = undefined;
    stop.disabled = true;
    shown.append(statement(asked));
  };
  area.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    start();
  });
  const open = () => go("sql", area.value);
  main.append(
    element("div", { class: "editor" }, highlighting(area)),
    element("div", { class: "row" }, element("button", { type: "button", class: "main", onclick: start }, "Profile"), stop, element("button", { type: "button", onclick: open }, "Open in the editor")),
    shown,
  );
  if (argument && clicked) start();
  else area.focus();
  return () => running?.cancel();
}

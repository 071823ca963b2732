// Top queries: the totals of statements by digest over a time range, and the slowest executions of one.
//
// The address is #/top/RANGE/ORDER/SCOPE[/DIGEST]. Times travel as seconds since 1970, and are shown in the browser's time zone.

import { COLOURS } from "/chart.js";
import { bar, brief, bytes, element, groupBy, grouped, time } from "/elements.js";
import { sqlBlock, sqlLine } from "/highlight.js";
import { path, watch } from "/panels.js";
import { ENDED, ended } from "/queries.js";
import { literal, objects, query } from "/server.js";
import { small } from "/table.js";

/** Seconds in a period of STATEMENT_DIGESTS. */
const PERIOD = 300;
const [HOUR, DAY] = [3600, 86_400];
const RANGES = new Map([["1h", ["1 hour", HOUR]], ["6h", ["6 hours", 6 * HOUR]], ["24h", ["24 hours", DAY]], ["7d", ["7 days", 7 * DAY]]]);
/** The seconds that a bar can stand for. */
const STEPS = [PERIOD, 3 * PERIOD, HOUR / 2, HOUR, 3 * HOUR, DAY];
const MOST_BARS = 60;
const EVERY = 15_000;
/** Digests in the table, and those with their own colour in the chart. */
const [LISTED, COLOURED] = [50, 5];
const OTHER = "var(--other)";
/** The console's own statements would head the list of a quiet server. */
const NOT_MONITORING = "NOT regexp_like(lower(coalesce(digest_text, '')), '^(show|describe) |information_schema')";

/** By column: title, aggregate, how a value is written, and whether values add up. */
const MEASURES = new Map([
  ["total", ["Total time", "sum(total_ms)", time, true]],
  ["executions", ["Calls", "sum(calls)", grouped, true]],
  ["mean", ["Mean", "sum(total_ms) / nullif(sum(calls), 0)", time]],
  ["longest", ["Longest", "max(max_ms)", time]],
  ["failures", ["Errors", "sum(errors)", grouped, true]],
  ["returned", ["Returned", "sum(rows_returned)", brief, true]],
  ["changed", ["Changed", "sum(rows_changed)", brief, true]],
  ["memory", ["Memory", "max(peak_memory)", bytes]],
]);
const TOTALS = [...MEASURES].map(([column, [, aggregate]]) => `${aggregate} AS ${column}`).join(", ");

const local = (seconds, options) => new Date(seconds * 1000).toLocaleString([], options);
const CLOCK = { hour: "2-digit", minute: "2-digit" };
const DATED = { month: "short", day: "numeric", ...CLOCK };
const between = (from, to) => `${local(from, DATED)} – ${local(to, to - from < DAY ? CLOCK : DATED)}`;
const address = ({ range, order, scope, digest }) => `#/${["top", range, order, scope, ...(digest ? [digest] : [])].map(encodeURIComponent).join("/")}`;

/** The bars of a range, and the SQL for its limits. A range is a key of RANGES, or FROM-TO. Anything else is the last hour. */
function interval(range) {
  const [from, to] = /^(\d{1,10})-(\d{1,10})$/.exec(range)?.slice(1).map((seconds) => seconds - (seconds % PERIOD)) ?? [];
  const isFixed = from < to && to - from <= MOST_BARS * DAY;
  const key = RANGES.has(range) ? range : "1h";
  const length = isFixed ? to - from : RANGES.get(key)[1];
  const step = STEPS.find((step) => length / step <= MOST_BARS);
  const bars = Math.ceil(length / step);
  if (isFixed) return { range: `${from}-${to}`, title: between(from, to), step, bars, start: String(from), end: String(to) };
  // The server's clock decides, and the last bar is the one that is still growing.
  return { range: key, step, bars: bars + 1, start: `(floor(epoch(now()) / ${step}) * ${step} - ${length})` };
}

/** A condition that a time lies in the interval. */
const within = ({ start, end }, seconds) => `${seconds} >= ${start}${end ? ` AND ${seconds} < ${end}` : ""}`;

/** Stacked bars. Rows have a bar's number, a digest and a value; `colours` has the digests that are not lumped together. */
function timeline(rows, { from, span, place, colours, measure: [title, , show] }) {
  const bars = groupBy(rows.filter((row) => Number(row.value) > 0), (row) => Number(row.bar));
  const sum = (parts) => parts.reduce((sum, part) => sum + Number(part.value), 0);
  const most = Math.max(0, ...[...bars.values()].map(sum));
  const rank = (part) => (colours.has(part.digest) ? [...colours.keys()].indexOf(part.digest) : COLOURED);
  const column = (_, at) => {
    if (!bars.has(at)) return element("span", {});
    const [start, parts] = [from + at * span.step, bars.get(at).sort((a, b) => rank(a) - rank(b))];
    const label = `${between(start, start + span.step)}: ${show(sum(parts))}`;
    const made = element("a", { href: address({ ...place, range: `${start}-${start + span.step}` }), title: label, "aria-label": label });
    for (const part of parts) {
      const piece = made.appendChild(element("span", {}));
      Object.assign(piece.style, { height: `${(100 * part.value) / most}%`, background: colours.get(part.digest) ?? OTHER });
    }
    return made;
  };
  const length = span.bars * span.step;
  const ticks = [0, 0.5, 1].map((part) => element("span", {}, local(from + part * length, length > DAY ? DATED : CLOCK)));
  const per = span.step < HOUR ? `${span.step / 60} minutes` : `${span.step / HOUR} h`;
  return element(
    "figure",
    { class: "timeline" },
    element("figcaption", { class: "scale dim" }, element("span", {}, `${title} per ${per}`), element("span", {}, `at most ${show(most)}`)),
    element("div", { class: "bars" }, ...Array.from({ length: span.bars }, column)),
    element("div", { class: "scale dim" }, ...ticks),
  );
}

/** The query of a chart, and what draws it. */
function chartOf(place, span, where) {
  const measure = MEASURES.get(MEASURES.get(place.order)[3] ? place.order : "total");
  const sql = `WITH recent AS (SELECT * FROM information_schema.STATEMENT_DIGESTS WHERE ${where}),
  leading_digests AS (SELECT digest FROM recent GROUP BY digest ORDER BY ${MEASURES.get(place.order)[1]} DESC, digest LIMIT ${COLOURED})
SELECT ${span.start} AS since, floor((epoch(period_start) - ${span.start}) / ${span.step}) AS bar, leading_digests.digest, ${measure[1]} AS value
FROM recent LEFT JOIN leading_digests ON recent.digest = leading_digests.digest GROUP BY 2, 3`;
  const draw = async (digests) => {
    const colours = new Map(digests.slice(0, COLOURED).map((digest, at) => [digest, COLOURS[at]]).filter(([digest]) => digest));
    const rows = objects(await query(sql));
    return [rows.length ? timeline(rows, { from: Number(rows[0].since), span, place, colours, measure }) : undefined, colours];
  };
  return { sql, draw };
}

/** The columns of all measures. Their titles sort. */
function measured(place, rows) {
  const most = Math.max(...rows.map((row) => Number(row[place.order])));
  return [...MEASURES].map(([order, [title, , show]]) => {
    const head = element("a", { href: address({ ...place, order }), "aria-current": String(order === place.order) }, title);
    const value = (row) => show(Number(row[order]));
    return [[head, title], order === place.order ? (row) => element("span", { class: "sized" }, value(row), bar(row[order] / most)) : value, true];
  });
}

const nothing = () => element("p", { class: "dim" }, "No statements ended in this time range.");

function ranking(place, span) {
  const where = `${within(span, "epoch(period_start)")}${place.scope === "all" ? "" : ` AND ${NOT_MONITORING}`}`;
  const sql = `SELECT digest, min(digest_text) AS statement, ${TOTALS}
FROM information_schema.STATEMENT_DIGESTS WHERE ${where}
GROUP BY digest ORDER BY ${place.order} DESC, digest LIMIT ${LISTED}`;
  const chart = chartOf(place, span, where);
  const make = async (rows) => {
    if (!rows.length) return nothing();
    const [drawing, colours] = await chart.draw(rows.map((row) => row.digest));
    const statement = ({ digest, statement }) => {
      const dot = element("span", { class: "dot" });
      dot.style.background = colours.get(digest) ?? OTHER;
      const shown = digest ? element("a", { href: address({ ...place, digest }) }, sqlLine(statement ?? "", 200)) : "Statements beyond the limit of digests";
      return element("span", { class: "digest" }, dot, shown);
    };
    return element("div", {}, drawing, small("Top queries by digest", [["Statement", statement, "wide"], ...measured(place, rows)], rows));
  };
  return [{ title: "Top queries", sql, also: [chart.sql], make, every: EVERY }];
}

function detail(place, span, go) {
  const digest = `digest = ${literal(place.digest)}`;
  const where = `${digest} AND ${within(span, "epoch(period_start)")}`;
  const sql = `SELECT user, db, min(digest_text) AS statement, ${TOTALS}
FROM information_schema.STATEMENT_DIGESTS WHERE ${where}
GROUP BY user, db ORDER BY ${place.order} DESC, user, db LIMIT ${LISTED}`;
  const chart = chartOf(place, span, where);
  const make = async (rows) => {
    if (!rows.length) return nothing();
    const [drawing] = await chart.draw([place.digest]);
    const columns = [["User", (row) => row.user], ["Database", (row) => row.db, "wide"], ...measured(place, rows)];
    return element("div", {}, sqlBlock(rows[0].statement ?? ""), drawing, small("By user and database", columns, rows));
  };
  // A statement counts in the period in which it ended.
  const slowest = `SELECT ${ENDED}, epoch(began::TIMESTAMP) AS seconds FROM information_schema.STATEMENTS
WHERE ${digest} AND ${within(span, "epoch(began::TIMESTAMP) + microseconds / 1e6")} ORDER BY microseconds DESC LIMIT 20`;
  const columns = [
    ["Began", (row) => element("time", {}, local(row.seconds, { ...DATED, second: "2-digit" }))],
    ["Time", (row) => time(row.microseconds / 1000), true],
    ["User", (row) => row.user],
    ["Statement", (row) => ended(row, go), "wide"],
  ];
  const none = "None is stored. The history keeps statements that failed or took a millisecond, as far as its size allows.";
  const list = (rows) => (rows.length ? small("Executions", columns, rows) : element("p", { class: "dim" }, none));
  return [
    { title: "Statement", sql, also: [chart.sql], make, every: EVERY },
    { title: "Slowest executions", sql: slowest, make: list, every: EVERY },
  ];
}

export function topQueries(main, { parts: [range, order, scope, digest], go }) {
  const span = interval(range);
  const place = { range: span.range, order: MEASURES.has(order) ? order : "total", scope: scope === "all" ? "all" : "work", digest };
  const choice = ([range, [title]]) => element("a", { href: address({ ...place, range }), "aria-current": String(range === place.range) }, title);
  const ranges = [...RANGES, ...(span.title ? [[span.range, [span.title]]] : [])].map(choice);
  const toggle = ({ target }) => (location.hash = address({ ...place, scope: target.checked ? "all" : "work" }));
  const box = element("input", { type: "checkbox", checked: place.scope === "all", onchange: toggle });
  const monitoring = element("label", { title: "SHOW, DESCRIBE and queries of information_schema" }, box, " Include monitoring queries");
  const zone = element("span", { class: "dim" }, `Times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
  const back = path(["Top queries", "top", place.range, place.order, place.scope], [digest]);
  main.append(element("div", { class: "row between" }, digest ? back : undefined, element("nav", { class: "choices", "aria-label": "Time range" }, ...ranges), digest ? undefined : monitoring, zone));
  return watch(main, digest ? detail(place, span, go) : ranking(place, span));
}

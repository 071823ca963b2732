// Statements: those that run, with their progress and an end to them, and those that ended, with what they did.

import { bar, brief, bytes, element, grouped, time } from "/elements.js";
import { sqlBlock, sqlLine } from "/highlight.js";
import { doing, watch } from "/panels.js";
import { drawn } from "/profile.js";
import { literal, objects, query } from "/server.js";
import { small } from "/table.js";

/** The ways to sort ended statements: column, title, and its value for people. */
const ORDERS = [
  ["began", "Began (UTC)", (row) => element("time", {}, row.began.slice(11, 19)), true],
  ["microseconds", "Time", (row) => time(Number(row.microseconds) / 1000), true],
  ["memory_bytes", "Memory", (row) => (row.memory_bytes === null ? "" : bytes(row.memory_bytes)), true],
  ["bytes_read", "Read", (row) => (row.bytes_read === null ? "" : bytes(row.bytes_read)), true],
  ["rows_read", "Rows", (row) => (row.rows_read === null ? "" : brief(row.rows_read)), true],
];

/** The numeric columns of the resource pool panel, and their titles. */
const POOL_COLUMNS = {
  running: "Running",
  queued: "Queued",
  max_concurrency: "Max running",
  max_queue_depth: "Max queued",
  memory_percentage: "Memory %",
  query_memory_percentage: "Query memory %",
  soft_cpu_limit_percentage: "CPU %",
  query_timeout: "Timeout (s)",
};
const POOLS = `SELECT pool_name, ${Object.keys(POOL_COLUMNS).join(", ")} FROM information_schema.RESOURCE_POOLS LEFT JOIN (
  SELECT resource_pool, count(*) FILTER (WHERE state = 'executing') AS running, count(*) FILTER (WHERE state = 'queued') AS queued
  FROM information_schema.PROCESSLIST GROUP BY resource_pool) AS used ON resource_pool = pool_name ORDER BY pool_name`;

function pools(rows) {
  const numbers = Object.entries(POOL_COLUMNS).map(([column, title]) => [title, (row) => row[column] ?? "", true]);
  return small("Resource pools", [["Pool", (row) => row.pool_name], ...numbers], rows);
}

const open = (sql) => element("a", { href: `#/sql/${encodeURIComponent(sql)}` }, "Open");

/** The columns of STATEMENTS that `ended` uses. */
export const ENDED = "id, user, db, began, microseconds, memory_bytes, rows_read, bytes_read, error, info, host, port";

/** A statement that unfolds to its whole text and what it did. */
export function ended(row, go) {
  const inside = element("div", { class: "ended" });
  const fill = async (event) => {
    if (!event.currentTarget.open || inside.firstChild) return;
    const profile = (event) => {
      event.preventDefault();
      go("profile", row.info);
    };
    const again = element("a", { href: `#/profile/${encodeURIComponent(row.info)}`, onclick: profile }, "Profile it again");
    const where = row.host ? `, through ${row.host}:${row.port}` : "";
    const facts = `${row.user} on ${row.db}${where}, began ${row.began.slice(0, 19)} UTC${row.rows_read === null ? "" : `, read ${grouped(row.rows_read)} rows`}`;
    inside.append(element("p", { class: "dim" }, facts), sqlBlock(row.info), element("p", { class: "row" }, open(row.info), again));
    if (row.error) inside.prepend(element("p", { class: "bad" }, row.error));
    try {
      // IDs start anew after a restart.
      const which = `id = ${BigInt(row.id)} AND began = ${literal(row.began)}`;
      const [found] = objects(await query(`SELECT profile FROM information_schema.STATEMENTS WHERE ${which}`));
      if (found?.profile) inside.append(drawn(JSON.parse(found.profile)));
    } catch (error) {
      inside.append(element("p", { class: "bad" }, error.message));
    }
  };
  const shown = sqlLine(row.info, 300);
  const failed = row.error ? element("span", { class: "tag bad" }, "failed") : undefined;
  return element("details", { ontoggle: fill }, element("summary", {}, failed, shown), inside);
}

export function queries(main, { parts, go }) {
  const running = (rows) => {
    // Panels look with statements too.
    const others = rows.filter((row) => !/ FROM information_schema\.(PROCESSLIST|STATEMENTS|RESOURCE_POOLS) /.test(row.info ?? ""));
    if (!others.length) return element("p", { class: "dim" }, "No statement runs.");
    const done = (row) => (row.progress ? element("span", { class: "row" }, bar(Number(row.progress) / 100), `${Math.round(row.progress)} %`) : "");
    const columns = [
      ["Number", (row) => row.id, true],
      ["User", (row) => row.user],
      ["Database", (row) => row.db],
      ["Time", (row) => time(Number(row.time_ms)), true],
      ["Pool", (row) => row.resource_pool],
      ["Progress", (row) => (row.state === "queued" ? element("span", { class: "tag" }, "queued") : done(row))],
      ["Statement", (row) => sqlLine(row.info ?? "", 400, { class: "clip" }), "wide"],
      ["", (row) => element("span", { class: "row" }, open(row.info ?? ""), row.id !== "0" ? doing("Kill", `KILL QUERY ${row.id}`) : undefined)],
    ];
    return small("Running statements", columns, others);
  };
  const order = ORDERS.find(([column]) => column === parts[0])?.[0] ?? "began";
  const head = ([column, title]) => {
    const link = element("a", { href: `#/queries/${column}`, "aria-current": String(column === order) }, title);
    return [link, title];
  };
  const make = (rows) => {
    if (!rows.length) return element("p", { class: "dim" }, "None yet: statements are kept that took a millisecond, or failed.");
    const most = Math.max(...rows.map((row) => Number(row[order])));
    const sized = (value, column) => (row) =>
      column === order && order !== "began" ? element("span", { class: "sized" }, value(row), bar(Number(row[column]) / most)) : value(row);
    const columns = ORDERS.map((way) => [head(way), sized(way[2], way[0]), way[3]]);
    return small("Ended statements", [...columns, ["Statement", (row) => ended(row, go), "wide"]], rows);
  };
  const last = `SELECT ${ENDED} FROM information_schema.STATEMENTS ORDER BY ${order} DESC NULLS LAST LIMIT 100`;
  return watch(main, [
    { title: "Running statements", sql: "SELECT id, user, db, time_ms, resource_pool, state, progress, info FROM information_schema.PROCESSLIST WHERE command = 'Query' ORDER BY time_ms DESC", make: running, every: 1000 },
    { title: "Ended statements", sql: last, make, every: 5000 },
    { title: "Resource pools", sql: POOLS, make: pools, every: 5000 },
  ]);
}

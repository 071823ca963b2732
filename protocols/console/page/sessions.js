// Sessions: who is connected, their statements, transactions and locks, and who blocks whom.

import { counted, element, groupBy, time } from "/elements.js";
import { sqlLine } from "/highlight.js";
import { doing, watch } from "/panels.js";
import { objects, query } from "/server.js";
import { small } from "/table.js";

const SESSIONS = `SELECT id, user, host, db, command, state, time_ms, info, trx_seconds
FROM information_schema.PROCESSLIST LEFT JOIN (SELECT trx_id, trx_seconds FROM information_schema.INNODB_TRX) AS transactions ON trx_id = id ORDER BY id`;
const WAITS = "SELECT * FROM information_schema.INNODB_LOCK_WAITS ORDER BY requesting_trx_id, blocking_trx_id";
const LOCKS = "SELECT * FROM information_schema.METADATA_LOCK_INFO ORDER BY table_schema, table_name";
/** Sessions that are listed, and the locks of each. */
const [LISTED, LOCKS_LISTED] = [200, 5];
const MODES = { MDL_SHARED_WRITE: "write intent on", MDL_SHARED_READ_ONLY: "read lock on", MDL_SHARED_NO_READ_WRITE: "write lock on" };

const tag = (kind, text) => element("span", { class: `tag ${kind}` }, text);
const lines = (...parts) => element("div", { class: "stacked" }, ...parts.filter(Boolean).map((part) => element("div", {}, part)));
const dim = (text) => element("span", { class: "dim" }, text);
const table = (db, name) => (db ? `${db}.${name || "*"}` : "all tables");
const statement = (sql) => (sql ? sqlLine(sql, 300, { title: sql.slice(0, 2000) }) : undefined);

function held(lock) {
  if (lock.lock_type === "User lock") return `named lock ${lock.table_schema}`;
  return `${MODES[lock.lock_mode] ?? "read lock on"} ${table(lock.table_schema, lock.table_name)}`;
}

function awaited(wait) {
  if (wait.lock_type === "NAMED") return `named lock ${wait.lock_name}`;
  return `${wait.lock_type === "ROW" ? "rows of" : "lock on"} ${table(wait.lock_schema, wait.lock_name)}`;
}

function endButton(id, user) {
  return doing("End session", `KILL CONNECTION ${id}`, `End session ${id} of ${user}? Its transaction is rolled back, and its locks are released.`);
}

function waits(rows) {
  if (!rows.length) return element("p", { class: "dim" }, "No session waits for a lock.");
  const waiting = new Set(rows.map((row) => row.requesting_trx_id));
  const blocker = (row) => {
    if (row.blocking_trx_id === null) return dim("a background task, or an unreachable coordinator");
    if (row.blocking_user === null) return lines(`Session ${row.blocking_trx_id}`, dim("of another user"));
    const state = waiting.has(row.blocking_trx_id) ? ", which waits too" : row.blocking_query ? "" : ", idle";
    return lines(`Session ${row.blocking_trx_id}${state}`, dim(`${row.blocking_user}@${row.blocking_host}`));
  };
  const columns = [
    ["Waiting", (row) => `Session ${row.requesting_trx_id}`],
    ["For", (row) => time(row.wait_seconds * 1000), true],
    ["Lock", (row) => lines(awaited(row))],
    ["Statement", (row) => statement(row.requesting_query), "wide"],
    ["Blocked by", blocker],
    ["", (row) => (row.blocking_user === null ? "" : endButton(row.blocking_trx_id, row.blocking_user))],
  ];
  return small("Waits", columns, rows.slice(0, LISTED));
}

async function list(rows, filter) {
  const [allWaits, allLocks] = [objects(await query(WAITS)), objects(await query(LOCKS))];
  const [waitsOf, blockedBy] = ["requesting_trx_id", "blocking_trx_id"].map((column) => groupBy(allWaits, (wait) => wait[column]));
  const locksOf = groupBy(allLocks, (lock) => lock.thread_id);
  const distinct = (waits, column) => [...new Set(waits.map((wait) => wait[column]).filter(Boolean))];
  const state = (row) => {
    const blocks = blockedBy.has(row.id) && tag("bad", `blocks ${counted(distinct(blockedBy.get(row.id), "requesting_trx_id").length, "session")}`);
    if (waitsOf.has(row.id)) return lines(tag("warn", `waits for ${distinct(waitsOf.get(row.id), "blocking_trx_id").join(", ") || "a lock"}`), blocks);
    if (row.command === "Query") return lines(tag("good", row.state === "queued" ? "queued" : "running"), blocks);
    return lines(row.trx_seconds === null ? dim("idle") : tag("warn", "idle in transaction"), blocks);
  };
  const locks = (row) => {
    const own = (locksOf.get(row.id) ?? []).map(held);
    const more = own.length > LOCKS_LISTED && dim(`and ${own.length - LOCKS_LISTED} more`);
    return own.length ? lines(...own.slice(0, LOCKS_LISTED), more) : "";
  };
  // The ID 0 stands for a coordinator that does not respond.
  const buttons = (row) => row.id === "0" ? "" : element("span", { class: "buttons" }, row.info ? doing("Cancel query", `KILL QUERY ${row.id}`) : undefined, endButton(row.id, row.user));
  const urgency = (row) => [blockedBy.has(row.id), waitsOf.has(row.id), row.trx_seconds !== null || locksOf.has(row.id), row.info !== null, true].indexOf(true);
  const text = (row) => [row.id, row.user, row.host, row.db, row.info, ...(locksOf.get(row.id) ?? []).map(held)].join(" ").toLowerCase();
  const shown = rows.filter((row) => ![SESSIONS, WAITS, LOCKS].includes(row.info) && text(row).includes(filter)).sort((a, b) => urgency(a) - urgency(b));
  if (!shown.length) return element("p", { class: "dim" }, filter ? "No session matches." : "No other session is open.");
  const columns = [
    ["Session", (row) => row.id, true],
    ["User", (row) => lines(row.user, dim(row.host))],
    ["Database", (row) => lines(row.db)],
    ["State", state],
    ["For", (row) => time(Number(row.time_ms)), true],
    ["Transaction", (row) => (row.trx_seconds === null ? "" : time(row.trx_seconds * 1000)), true],
    ["Locks held", locks],
    ["Statement", (row) => statement(row.info), "wide"],
    ["", buttons],
  ];
  const more = shown.length > LISTED ? element("p", { class: "dim" }, `The first ${LISTED} of ${counted(shown.length, "session")}.`) : undefined;
  return element("div", {}, small("Open sessions", columns, shown.slice(0, LISTED)), more);
}

export function sessions(main) {
  const filter = element("input", { type: "search", placeholder: "Filter sessions", "aria-label": "Filter sessions" });
  return watch(main, [
    { title: "Lock waits", sql: WAITS, make: waits, fresh: true },
    { title: "Sessions", sql: SESSIONS, also: [LOCKS], note: filter, make: (rows) => list(rows, filter.value.trim().toLowerCase()), fresh: true },
  ]);
}

// What is stored: tables by size, a table by columns and segments, a segment by columns.

import { bar, brief, bytes, counted, element, grouped } from "/elements.js";
import { path, watch } from "/panels.js";
import { literal, name } from "/server.js";
import { small } from "/table.js";

/** Milliseconds between two looks: this changes slowly, and is asked of every leaf. */
const EVERY = 10_000;

const link = (title, ...parts) => element("a", { href: `#/storage/${parts.map(encodeURIComponent).join("/")}` }, title);

/** Whether no row has anything in a column. */
const unused = (rows, key) => rows.every((row) => !Number(row[key]));

/** How many times smaller the stored values are. */
const ratio = (row) => (Number(row.compressed) ? `${(Number(row.uncompressed) / Number(row.compressed)).toFixed(1)} ×` : "");

/** A size beside a bar of its share of the largest. */
function sized(rows, key) {
  const most = Math.max(1, ...rows.map((row) => Number(row[key])));
  return (row) => element("span", { class: "sized" }, bytes(row[key]), bar(Number(row[key]) / most));
}

function tables() {
  const sql = `SELECT table_schema AS db, table_name AS "table", table_rows AS "rows", data_length AS bytes, create_options AS kind
FROM information_schema.TABLES WHERE table_type = 'BASE TABLE' ORDER BY data_length DESC, table_schema, table_name`;
  const make = (rows) => {
    if (!rows.length) return element("p", { class: "dim" }, "There are no tables yet. Create one with CREATE TABLE.");
    const columns = [
      ["Table", (row) => link(row.table, row.db, row.table), "wide"],
      ["Database", (row) => row.db],
      ["Kind", (row) => (row.kind === "reference" ? "on every leaf" : "")],
      ["Rows", (row) => grouped(row.rows), true],
      ["On disk", sized(rows, "bytes"), true],
    ];
    return small("Tables", columns.filter(([title]) => title !== "Kind" || rows.some((row) => row.kind)), rows);
  };
  return [{ title: "Tables", sql, make, every: EVERY }];
}

/** The conditions that name a table. */
const of = (db, table) => `database_name = ${literal(db)} AND table_name = ${literal(table)}`;

function columnsOf(db, table) {
  const sql = `SELECT column_name AS "column", column_type AS type, max(sort_key) AS sort_key, sum(rows_count) AS "rows", sum(nulls) AS nulls,
  sum(uncompressed_size) AS uncompressed, sum(compressed_size) AS compressed, sum(index_size) AS "index", string_agg(DISTINCT encoding, ', ') AS encoding
FROM information_schema.STORED_COLUMNS WHERE ${of(db, table)}
GROUP BY column_id, column_name, column_type ORDER BY column_id`;
  const make = (rows) => {
    const shown = [
      ["Column", (row) => row.column, "wide"],
      ["Type", (row) => element("code", {}, row.type ?? "")],
      ["Encoding", (row) => [...new Set((row.encoding ?? "").split(", "))].join(", ")],
      ["Sorted", (row) => (row.sort_key ? `by it, ${["first", "second", "third"][row.sort_key - 1] ?? `${row.sort_key}th`}` : "")],
      ["NULLs", (row) => (Number(row.nulls) ? brief(row.nulls) : ""), true],
      ["Bitmap index", (row) => (Number(row.index) ? bytes(row.index) : ""), true],
      ["Smaller by", ratio, true],
      ["On disk", sized(rows, "compressed"), true],
    ];
    const empty = { NULLs: unused(rows, "nulls"), "Bitmap index": unused(rows, "index"), Sorted: unused(rows, "sort_key") };
    return small("Columns", shown.filter(([title]) => !empty[title]), rows);
  };
  return { title: "Columns", sql, make, every: EVERY };
}

function segmentsOf(db, table) {
  const sql = `SELECT partition, segment_id AS segment, rows_count AS "rows", deleted_rows_count AS deleted, compressed_size AS bytes,
  segment_min_value AS low, segment_max_value AS high, host, port
FROM information_schema.STORED_SEGMENTS WHERE ${of(db, table)} ORDER BY partition, segment_id LIMIT 1000`;
  const make = (rows) => {
    if (!rows.length) return element("p", { class: "dim" }, "No segment is written yet: the rows are in memory and in the log.");
    const sorted = rows.some((row) => row.low !== null);
    const columns = [
      ["Partition", (row) => row.partition, true],
      ["Segment", (row) => link(row.segment, db, table, row.partition, row.segment), true],
      ["Rows", (row) => grouped(row.rows), true],
      ["Deleted", (row) => (Number(row.deleted) ? grouped(row.deleted) : ""), true],
      ["Sorted from", (row) => row.low],
      ["to", (row) => row.high],
      ["Leaf", (row) => (row.host ? `${row.host}:${row.port}` : "")],
      ["On disk", sized(rows, "bytes"), true],
    ];
    const used = { Deleted: rows.some((row) => Number(row.deleted)), "Sorted from": sorted, to: sorted, Leaf: rows.some((row) => row.host) };
    return small("Segments", columns.filter(([title]) => used[title] ?? true), rows);
  };
  return { title: "Segments", sql, make, every: EVERY };
}

function partitionsOf(db, table) {
  const make = (rows) => {
    const columns = [
      ["Partition", (row) => row.partition, true],
      ["Segments", (row) => row.segments, true],
      ["To merge", (row) => row["segments to merge"], true],
      ["Rows in memory", (row) => grouped(row["rows in memory"]), true],
      ["State", (row) => row.state],
      ["", (row) => (row.error ? element("span", { class: "bad" }, row.error) : ""), "wide"],
    ];
    return small("Partitions", columns.filter(([title]) => title || rows.some((row) => row.error)), rows);
  };
  return { title: "Maintenance", sql: `SHOW COLUMNAR MERGE STATUS FOR ${name(db)}.${name(table)}`, make };
}

function segment(db, table, partition, id) {
  const sql = `SELECT column_name AS "column", encoding, min_value AS low, max_value AS high, distinct_values AS "distinct", nulls,
  uncompressed_size AS uncompressed, compressed_size AS compressed, index_size AS "index", rows_count AS "rows", file, host, port
FROM information_schema.COLUMNAR_SEGMENTS WHERE ${of(db, table)} AND partition = ${Number(partition)} AND segment_id = ${Number(id)}
ORDER BY column_id`;
  const make = (rows) => {
    if (!rows.length) return element("p", { class: "dim" }, "This segment no longer exists: it was merged during compaction.");
    const [{ file, host, port }] = rows;
    const columns = [
      ["Column", (row) => row.column, "wide"],
      ["Encoding", (row) => row.encoding],
      ["Smallest", (row) => element("span", { class: "clip" }, row.low ?? "")],
      ["Largest", (row) => element("span", { class: "clip" }, row.high ?? "")],
      ["Distinct, about", (row) => brief(row.distinct), true],
      ["NULLs", (row) => (Number(row.nulls) ? grouped(row.nulls) : ""), true],
      ["Bitmap index", (row) => (Number(row.index) ? bytes(row.index) : ""), true],
      ["Smaller by", ratio, true],
      ["On disk", sized(rows, "compressed"), true],
    ];
    const where = `${counted(rows[0].rows, "row")} in ${file}${host ? ` on ${host}:${port}` : ""}`;
    const empty = { NULLs: unused(rows, "nulls"), "Bitmap index": unused(rows, "index") };
    const used = columns.filter(([title]) => !empty[title]);
    return element("div", {}, element("p", { class: "dim" }, where), small("Columns of the segment", used, rows));
  };
  return [{ title: `Segment ${id} of partition ${partition}`, sql, make, every: EVERY }];
}

export function storage(main, { parts: [db, table, partition, id] }) {
  const steps = [["Storage", "storage"]];
  if (table) steps.push([db === "stoa" ? table : `${db}.${table}`, "storage", db, table]);
  if (id) steps.push([`segment ${id}`, "storage", db, table, partition, id]);
  const rows = table ? element("a", { class: "button", href: `#/sql/${encodeURIComponent(`SELECT * FROM ${name(db)}.${name(table)} LIMIT 100`)}` }, "Look at its rows") : undefined;
  if (table) main.append(element("div", { class: "row between" }, path(...steps), rows));
  if (id) return watch(main, segment(db, table, partition, id));
  return watch(main, table ? [columnsOf(db, table), segmentsOf(db, table), partitionsOf(db, table)] : tables());
}

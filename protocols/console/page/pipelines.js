// Pipelines with their state, lag and rate, and the offsets, files, tables and errors of one.

import { brief, bytes, counted, element, grouped } from "/elements.js";
import { doing, panel, path, watch } from "/panels.js";
import { literal, name } from "/server.js";

const SHOWN = 20;
const TAGS = { Running: "good", Retrying: "warn", Error: "bad", Stopped: "" };

const count = (column) => (row) => (row[column] === null ? "" : grouped(row[column]));
const clock = (column) => (row) => row[column]?.slice(0, 19);

function link(row) {
  const parts = [row.database_name, row.pipeline_name];
  return element("a", { href: `#/pipelines/${parts.map(encodeURIComponent).join("/")}` }, parts.join("."));
}

function state(row) {
  const shown = row.state === "Running" && row.last_error ? "Retrying" : row.state;
  return element("span", { class: `tag ${TAGS[shown]}` }, shown);
}

function source(row) {
  const route = element("code", { class: "clip" }, `${row.source_type} ${row.source} → ${row.table_name ?? row.database_name}`);
  return element("div", {}, route, element("p", { class: "bad" }, row.last_error));
}

function button(row) {
  const verb = row.state === "Running" ? "Stop" : "Start";
  return doing(verb, `${verb.toUpperCase()} PIPELINE ${name(row.database_name)}.${name(row.pipeline_name)}`);
}

function lag(row) {
  if (row.lag === null) return "";
  return row.source_type === "POSTGRES" ? bytes(row.lag) : counted(row.lag, row.source_type === "KAFKA" ? "offset" : "file");
}

function position(row) {
  if (row.source_offset !== null) return `partition ${row.source_partition_id}, offset ${row.source_offset}`;
  const line = row.line === null ? "" : `, line ${row.line}`;
  return element("span", { title: row.file_name ?? "" }, `${row.file_name?.split("/").at(-1) ?? ""}${line}`);
}

const PIPELINES = [
  ["Pipeline", link],
  ["State", state],
  ["Source", source, "wide"],
  ["Lag", lag, true],
  ["Rows/s", (row) => brief(row.rows_per_second), true],
  ["Loaded", count("rows_loaded"), true],
  ["Rejected", count("rows_rejected"), true],
  ["", button],
];
const ERRORS = [
  ["Time (UTC)", clock("error_time")],
  ["Position", position],
  ["Column", (row) => row.column_name],
  ["Error", (row) => element("div", {}, element("div", { class: "bad" }, row.error_message), element("code", { class: "clip" }, row.excerpt)), "wide"],
];
const CURSORS = [
  ["Partition", count("source_partition_id"), true],
  ["Earliest", count("earliest_offset"), true],
  ["Next", count("cursor_offset"), true],
  ["Latest", count("latest_offset"), true],
  ["Lag", count("lag"), true],
];
const FILES = [
  ["File", (row) => element("code", { class: "clip" }, row.file_name), "wide"],
  ["State", (row) => row.file_state],
  ["Size", (row) => bytes(row.file_size), true],
  ["Rows", count("rows_loaded"), true],
  ["Time (UTC)", clock("update_time")],
];
const TABLES = [
  ["Table", (row) => element("code", { class: "clip" }, row.table_name), "wide"],
  ["Phase", (row) => element("span", { class: `tag ${{ Copying: "warn", Missing: "bad" }[row.phase] ?? "good"}` }, row.phase)],
  ["Copied", count("rows_copied"), true],
  ["Estimated", count("rows_estimated"), true],
  ["Copy time (UTC)", clock("copy_time")],
];

export function pipelines(main, { parts: [database, pipeline] }) {
  const all = "SELECT * FROM information_schema.PIPELINES";
  if (!pipeline) return watch(main, [panel("Pipelines", PIPELINES, all, 1000, "There are no pipelines. Add one with CREATE PIPELINE.")]);
  main.append(path(["Pipelines", "pipelines"], [`${database}.${pipeline}`]));
  const where = `WHERE database_name = ${literal(database)} AND pipeline_name = ${literal(pipeline)}`;
  const errors = `SELECT error_time, file_name, load_data_line_number AS line, source_partition_id, source_offset, column_name, error_message,
  left(load_data_line, 500) AS excerpt FROM information_schema.PIPELINES_ERRORS ${where} ORDER BY error_id DESC LIMIT ${SHOWN}`;
  return watch(main, [
    panel("Pipeline", PIPELINES, `${all} ${where}`, 1000, "The pipeline does not exist."),
    panel("Latest errors", ERRORS, errors),
    panel("Latest files", FILES, `${all}_FILES ${where} ORDER BY update_time DESC NULLS FIRST, file_name LIMIT ${SHOWN}`),
    panel("Mirrored tables", TABLES, `${all}_TABLES ${where}`, 2000),
    panel("Kafka partitions", CURSORS, `${all}_CURSORS ${where}`, 2000),
  ]);
}

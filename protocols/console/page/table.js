// Results as tables: large ones as a grid of which only the visible cells exist, small ones as plain tables.

import { element } from "/elements.js";

/** Pixels of a row and of a character, as the style has them in rem; and the most characters that a column shows. */
const REM = parseFloat(getComputedStyle(document.documentElement).fontSize);
const ROW = 1.6 * REM;
const CHARACTER = 0.515 * REM;
const WIDEST = 60;
/** Rows by which the width of a column is chosen. */
const SAMPLE = 200;

/** The left edges of columns, from their names and first values. */
function edges(result) {
  const lengths = result.columns.map((column) => column.name.length + 1);
  for (const row of result.rows.slice(0, SAMPLE)) {
    row.forEach((value, at) => (lengths[at] = Math.max(lengths[at], value === null ? 4 : value.length)));
  }
  const left = [0];
  for (const length of lengths) left.push(left.at(-1) + Math.min(length, WIDEST) * CHARACTER + 1.1 * REM);
  return left;
}

function cell(value, numeric, [left, right], top) {
  const shown = value === null ? "NULL" : value;
  const made = element("span", { class: value === null ? "null" : numeric ? "number" : undefined, title: shown }, shown);
  Object.assign(made.style, { left: `${left}px`, width: `${right - left}px`, top: `${top}px` });
  return made;
}

/** A result of any number of rows and columns. Arrow keys scroll it. */
export function grid(result) {
  const left = edges(result);
  const head = element("div", { class: "head" });
  const cells = element("div", { class: "cells" });
  const label = `${result.rows.length} rows, ${result.columns.length} columns`;
  const made = element("div", { class: "grid", tabindex: "0", role: "region", "aria-label": label }, head, cells);
  head.style.width = cells.style.width = `${left.at(-1)}px`;
  cells.style.height = `${result.rows.length * ROW + 4}px`;
  const first = (edge) => Math.max(0, left.findIndex((at) => at > edge) - 1);
  const draw = () => {
    const [from, to] = [first(made.scrollLeft), left.findIndex((at) => at > made.scrollLeft + made.clientWidth)];
    const columns = result.columns.map((column, at) => [column, at]).slice(from, to < 0 ? undefined : to + 1);
    const top = Math.max(0, Math.floor(made.scrollTop / ROW) - 4);
    const rows = result.rows.slice(top, top + Math.ceil(made.clientHeight / ROW) + 8);
    const place = (at) => [left[at], left[at + 1]];
    head.replaceChildren(...columns.map(([column, at]) => cell(column.name, column.numeric, place(at), 2)));
    const visible = rows.flatMap((row, line) =>
      columns.map(([column, at]) => cell(row[at], column.numeric, place(at), (top + line) * ROW)),
    );
    cells.replaceChildren(...visible);
  };
  let waits = false;
  const soon = () => {
    if (waits) return;
    waits = true;
    requestAnimationFrame(() => {
      waits = false;
      draw();
    });
  };
  made.addEventListener("scroll", soon, { passive: true });
  new ResizeObserver(soon).observe(made);
  return made;
}

/**
 * A plain table of few rows. `columns`: title (a text, or an element and its text), what a row shows there, and its kind: true for numbers,
 * "wide" for what takes the room that is left. On a phone each row is a card, where values stand beside their titles.
 */
export function small(caption, columns, rows) {
  const kind = (kind) => (kind ? { class: kind === true ? "number" : kind } : {});
  const parts = (title) => (Array.isArray(title) ? title : [title, title]);
  const head = columns.map(([title, , of]) => element("th", { scope: "col", ...kind(of) }, parts(title)[0]));
  const cell = (row) => ([title, show, of]) => {
    const shown = show(row) ?? "";
    return element("td", { ...kind(of), "data-title": parts(title)[1] || undefined, "data-empty": shown === "" }, shown);
  };
  const table = element("table", { "aria-label": caption }, element("thead", {}, element("tr", {}, ...head)));
  table.append(element("tbody", {}, ...rows.map((row) => element("tr", {}, ...columns.map(cell(row))))));
  return element("div", { class: "scroll" }, table);
}

/** A result as CSV. A text that a spreadsheet would take for a formula stays text. */
export function csv(result) {
  const field = (value, numeric) => {
    if (value === null) return "";
    const text = !numeric && /^[=+\-@\t\r]/.test(value) ? `'${value}` : value;
    return text === "" || /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const lines = [result.columns.map((column) => field(column.name, false))];
  for (const row of result.rows) lines.push(row.map((value, at) => field(value, result.columns[at].numeric)));
  return lines.map((line) => line.join(",")).join("\r\n") + "\r\n";
}

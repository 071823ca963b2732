// The SQL editor: the schema tree, completion, several statements, results as tables and charts, the text in the address.

import { chart, series } from "/chart.js";
import { counted, element, grouped, time } from "/elements.js";
import { highlighting, sqlLine } from "/highlight.js";
import { schema } from "/schema.js";
import { keepOpen, literal, name, objects, query, run } from "/server.js";
import { csv, grid } from "/table.js";

const WORDS = `SELECT FROM WHERE GROUP BY ORDER HAVING LIMIT JOIN LEFT INNER ON AS AND OR NOT NULL IN EXISTS BETWEEN LIKE CASE WHEN THEN ELSE END
  WITH UNION ALL DISTINCT INSERT INTO VALUES UPDATE SET DELETE CREATE TABLE VIEW DROP ALTER EXPLAIN ANALYZE SHOW TABLES DESCRIBE COPY
  COUNT SUM AVG MIN MAX OVER PARTITION`.split(/\s+/);
/** Words that the list of completions shows. */
const SHOWN = 12;
/** Milliseconds between automatic refreshes. */
const REFRESH = 1000;
const KEPT = "stoa.sql";
/** The session of this page: its transactions and settings are its own. */
const TAB = Math.random().toString(36).slice(2);
keepOpen(TAB);

/** Names of tables and columns, for completion. They come when they come. */
let names = [];

/** The current database of the tab's session, once it is known. */
let database;
/** Statements after which the schema is the same. */
const KEEPS_SCHEMA = /^\s*(INSERT|UPDATE|DELETE|REPLACE|BEGIN|EXPLAIN)\b/i;

async function learn() {
  const where = `WHERE table_schema = ${literal(database)}`;
  const tables = objects(await query(`SELECT table_name AS home FROM information_schema.TABLES ${where}`, 20_000));
  const columns = objects(await query(`SELECT table_name AS home, column_name AS field FROM information_schema.COLUMNS ${where}`, 20_000));
  names = [...tables.map((table) => [table.home, "table"]), ...columns.map((column) => [column.field, column.home])];
}

/** Replaces a part of the text, by default the selection, as typing would: unlike setRangeText, it can be undone. */
function type(area, text, from = area.selectionStart, to = area.selectionEnd) {
  area.focus();
  area.setSelectionRange(from, to);
  if (document.execCommand("insertText", false, text)) return;
  area.setRangeText(text, from, to, "end");
  area.dispatchEvent(new Event("input"));
}

/** The completions of the word before the cursor: the word and where it comes from. */
function completions(before) {
  const word = /[\w$]+$/.exec(before.slice(-200))?.[0] ?? "";
  if (word === "") return [word, []];
  const begins = ([text]) => text.toLowerCase().startsWith(word.toLowerCase()) && text.length > word.length;
  const all = [...names.filter(begins), ...WORDS.map((text) => [text, ""]).filter(begins)];
  const seen = new Set();
  return [word, all.filter(([text]) => !seen.has(text) && seen.add(text)).slice(0, SHOWN)];
}

/** Adds completion to a text field. */
function completing(area) {
  const list = element("ul", { class: "hints", role: "listbox", id: "hints", "aria-label": "Completions", hidden: true });
  let [word, found, chosen] = ["", [], 0];
  const close = () => {
    list.hidden = true;
    area.removeAttribute("aria-activedescendant");
  };
  const take = (at) => {
    const text = /\W/.test(found[at][0]) ? name(found[at][0]) : found[at][0];
    type(area, text, area.selectionStart - word.length, area.selectionStart);
    close();
  };
  const show = () => {
    [word, found] = completions(area.value.slice(0, area.selectionStart));
    chosen = 0;
    list.replaceChildren(
      ...found.map(([text, from], at) => {
        const pick = (event) => {
          event.preventDefault();
          take(at);
        };
        return element("li", { role: "option", id: `hint${at}`, "aria-selected": String(at === 0), onmousedown: pick }, text, element("small", {}, from));
      }),
    );
    list.hidden = found.length === 0;
    if (found.length) area.setAttribute("aria-activedescendant", "hint0");
  };
  const move = (by) => {
    chosen = (chosen + by + found.length) % found.length;
    [...list.children].forEach((item, at) => item.setAttribute("aria-selected", String(at === chosen)));
    list.children[chosen].scrollIntoView({ block: "nearest" });
    area.setAttribute("aria-activedescendant", `hint${chosen}`);
  };
  area.addEventListener("input", (event) => (event.isComposing || event.inputType?.startsWith("history") ? close() : show()));
  area.addEventListener("blur", close);
  area.addEventListener("keydown", (event) => {
    if (event.isComposing) return;
    if (event.key === " " && event.ctrlKey) {
      event.preventDefault();
      show();
    } else if (!list.hidden && ["ArrowDown", "ArrowUp", "Tab", "Escape"].includes(event.key)) {
      event.preventDefault();
      if (event.key === "Tab") take(chosen);
      else if (event.key === "Escape") close();
      else move(event.key === "ArrowDown" ? 1 : -1);
    }
  });
  return list;
}

function download(result) {
  const address = URL.createObjectURL(new Blob([csv(result)], { type: "text/csv" }));
  element("a", { href: address, download: "result.csv" }).click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}

/** What one statement gave. */
function shown(result, { profile }) {
  const made = element("section", { class: "result" }, element("div", { class: "statement" }, sqlLine(result.sql, 500)));
  if (result.message) made.append(element("p", { class: "good" }, result.message));
  if (result.plan) made.append(element("pre", { tabindex: "0" }, result.plan));
  if (!result.columns) return made;
  const more = result.more ? ", there are more" : "";
  const place = element("div", {}, grid(result));
  const views = [element("span", { class: "dim" }, `${counted(result.rows.length, "row")}${more}, ${time(result.milliseconds)}`)];
  if (series(result).length && result.rows.length > 1) {
    const swap = (event) => {
      const is_chart = event.target.getAttribute("aria-pressed") !== "true";
      event.target.setAttribute("aria-pressed", String(is_chart));
      place.replaceChildren(is_chart ? chart(result) : grid(result));
    };
    views.push(element("button", { type: "button", "aria-pressed": "false", onclick: swap }, "Chart"));
  }
  views.push(element("button", { type: "button", onclick: () => download(result) }, "Save as CSV"));
  if (result.query) {
    views.push(element("button", { type: "button", onclick: () => profile(result.sql) }, "Profile"));
  }
  made.append(element("div", { class: "row" }, ...views), place);
  return made;
}

/** Why a statement failed, with the way to the place in the text. */
function failed(error, area) {
  const shown = element("p", { class: "bad", role: "alert" }, error.message);
  const start = area.value.indexOf(error.sql);
  if (!error.place || start < 0) return shown;
  const [line, column] = error.place;
  const before = error.sql.split("\n").slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
  const at = start + before + column - 1;
  const find = () => {
    area.focus();
    area.setSelectionRange(at, at + (/^\w+/.exec(area.value.slice(at))?.[0].length ?? 1));
  };
  return element("div", {}, shown, element("button", { type: "button", onclick: find }, "Show the place"));
}

/** A checkbox that calls `refresh` periodically. */
function autoRefresh(refresh) {
  const box = element("input", { type: "checkbox" });
  const timer = setInterval(() => box.checked && !document.hidden && refresh(), REFRESH);
  return { label: element("label", { title: "Repeat the last query every second" }, box, " Auto-refresh"), end: () => clearInterval(timer) };
}

/** Replaces the results, and keeps showing charts in the same places. */
function replace(results, sections) {
  const charts = [...results.children].map((section) => section.querySelector("[aria-pressed=true]"));
  results.replaceChildren(...sections);
  sections.forEach((section, at) => charts[at] && section.querySelector("[aria-pressed]")?.click());
}

/** The view; its argument is the text that the address has. */
export function editor(main, { argument, go }) {
  const area = element("textarea", {
    id: "sql", spellcheck: "false", autocapitalize: "off", autocomplete: "off", "aria-label": "SQL statements",
    "aria-autocomplete": "list", "aria-controls": "hints", placeholder: "SELECT ...",
  });
  area.value = argument || localStorage.getItem(KEPT) || "";
  const results = element("div", { id: "results", "aria-live": "polite" });
  const rows = element("select", { "aria-label": "Rows to show" });
  for (const count of [100, 1000, 10_000, 100_000]) rows.append(element("option", { value: count, selected: count === 1000 }, `${grouped(count)} rows`));
  let running;
  // The last text that ran, if it had only queries.
  let repeatable;
  const stop = element("button", { type: "button", disabled: true, onclick: () => running?.cancel() }, "Cancel");
  const start = () => {
    const chosen = area.value.slice(area.selectionStart, area.selectionEnd);
    const sql = chosen.trim() ? chosen : area.value;
    if (running || !sql.trim()) return;
    // Passwords stay out of the browser's storage and history.
    const saved = /identified|password|credentials|(create|alter|replace|aggregator)\s+(user|pipeline)\b/i.test(area.value) ? "" : area.value;
    localStorage.setItem(KEPT, saved);
    history.replaceState(null, "", `#/sql/${encodeURIComponent(saved)}`);
    begin(sql);
  };
  const begin = (sql) => {
    results.replaceChildren(element("p", { class: "dim" }, "Running …"));
    return execute(sql);
  };
  const execute = async (sql) => {
    repeatable = undefined;
    running = run(sql, { rows: Number(rows.value), tab: TAB });
    [run_button.disabled, stop.disabled] = [true, false];
    try {
      const answer = await running.answer;
      replace(results, answer.results.map((result) => shown(result, { profile: (text) => go("profile", text) })));
      if (answer.error) results.append(failed(answer.error, area));
      else if (answer.results.every((result) => result.query)) repeatable = sql;
      state.textContent = `${answer.database}${answer.transaction ? ", a transaction is open" : ""}`;
      if (answer.database !== database) use(answer.database);
      if (answer.results.some((result) => !result.columns && !KEEPS_SCHEMA.test(result.sql))) {
        tree.refresh();
        learn().catch(() => {});
      }
    } catch (error) {
      results.replaceChildren(element("p", { class: "bad", role: "alert" }, error.message));
    }
    running = undefined;
    [run_button.disabled, stop.disabled] = [false, true];
  };
  const run_button = element("button", { type: "button", class: "main", onclick: start }, "Run");
  const state = element("span", { class: "dim" });
  area.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      start();
    }
  });
  const refresh = autoRefresh(() => repeatable && execute(repeatable));
  const hint = element("span", { class: "dim hint" }, "Ctrl+Enter runs, Ctrl+Space completes");
  const tree = schema({
    // A name must not merge with a word or a quoted name before it.
    insert: (text) => type(area, /[\w"`']/.test(area.value[area.selectionStart - 1] ?? "") ? ` ${text}` : text),
    preview: (sql) => running || begin(sql).then(() => results.scrollIntoView({ block: "nearest" })),
  });
  const use = (found) => {
    database = found;
    tree.open(database);
    learn().catch(() => {});
  };
  const controls = element("div", { class: "row" }, run_button, stop, rows, refresh.label, state, hint);
  main.append(tree.made, element("div", { class: "work" }, element("div", { class: "editor" }, highlighting(area), completing(area)), controls, results));
  // The FROM makes it a monitoring query, which the top queries leave out.
  if (database) use(database);
  else query("SELECT database() FROM information_schema.SCHEMATA LIMIT 1").then((found) => use(database ?? found.rows[0][0]), () => {});
  if (!matchMedia("(pointer: coarse)").matches) area.focus();
  return refresh.end;
}

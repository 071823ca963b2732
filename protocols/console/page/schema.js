// The schema tree: databases, tables and columns, each loaded when its parent is opened.

import { element, groupBy, grouped } from "/elements.js";
import { literal, name, objects, query } from "/server.js";

/** Children that are shown at first, and that each "more" adds. */
const PAGE = 200;
/** Rows that a listing may have. */
const MOST = 1_000_000;
const PREVIEW_ROWS = 100;
const SYSTEM = "information_schema";
const TABLES = "SELECT table_schema AS db, table_name AS name, table_type AS type FROM information_schema.TABLES";

const rows = async (sql) => objects(await query(sql, MOST));
const quoted = (path) => path.map(name).join(".");
const keyOf = (path) => JSON.stringify(path);
const byName = new Intl.Collator(undefined, { numeric: true }).compare;

async function columnsOf([db, table]) {
  // DESCRIBE has Stoa's names of the types, but does not know the system tables.
  const described = await rows(`DESCRIBE ${quoted([db, table])}`).catch(() =>
    rows(`SELECT column_name AS field, upper(column_type) AS type FROM information_schema.COLUMNS
WHERE table_schema = ${literal(db)} AND table_name = ${literal(table)} ORDER BY ordinal_position`),
  );
  return described.map((row) => ({ path: [db, table, row.field], kind: "column", note: row.type }));
}

async function tablesOf(condition) {
  const found = (await rows(TABLES + condition)).sort((a, b) => byName(a.name, b.name));
  return found.map((row) => ({ path: [row.db, row.name], kind: /VIEW/.test(row.type) ? "view" : "table", note: row.type === "VIEW" ? "view" : "" }));
}

async function databases() {
  const names = (await rows("SELECT schema_name FROM information_schema.SCHEMATA")).map((row) => row.schema_name);
  return names.sort((a, b) => (a === SYSTEM) - (b === SYSTEM) || byName(a, b)).map((db) => ({ path: [db], kind: "database" }));
}

const childrenOf = (path) => [databases, () => tablesOf(` WHERE table_schema = ${literal(path[0])}`), columnsOf][path.length](path);

/** A query for the first rows of a table. A user who may read only some columns gets those. */
async function previewOf(path) {
  const from = `FROM ${quoted(path)} LIMIT`;
  const some = async () => (await columnsOf(path).catch(() => [])).map((column) => name(column.path[2])).join(", ") || "*";
  return `SELECT ${await query(`SELECT * ${from} 0`).then(() => "*", some)} ${from} ${PREVIEW_ROWS}`;
}

/** The keys of the open nodes. They outlast a change of the view. */
const opened = new Set();

/** Listings by key. A stale one is shown until its successor has arrived. */
class Listings {
  #known = new Map();

  constructor(changed) {
    this.changed = changed;
  }

  /** `{ nodes }` or `{ error }`; neither while it loads for the first time. */
  get(key, load) {
    const known = this.#known.get(key);
    if (known && !known.isStale) return known;
    const listing = { nodes: known?.nodes };
    this.#known.set(key, listing);
    load().then((nodes) => ({ nodes }), (error) => ({ nodes: undefined, error })).then((outcome) => {
      Object.assign(listing, outcome);
      this.changed();
    });
    return listing;
  }

  expire() {
    for (const listing of this.#known.values()) listing.isStale = true;
  }
}

/** The visible lines, in order. With a filter, they are the matching tables of all databases. */
function visible(listings, filter, { closed, pages }) {
  const all = [];
  const matches = filter ? listings.get("all", () => tablesOf("")) : undefined;
  const found = groupBy(matches?.nodes?.filter((node) => node.path.join(".").toLowerCase().includes(filter)) ?? [], (node) => node.path[0]);
  const listing = (path) => {
    if (filter && path.length === 1) return { nodes: found.get(path[0]) };
    const own = listings.get(keyOf(path), () => childrenOf(path));
    if (!filter || path.length || !own.nodes) return own;
    return matches.nodes ? { nodes: own.nodes.filter((node) => found.has(node.path[0])) } : matches;
  };
  const add = (path) => {
    const [{ nodes, error }, parent, level] = [listing(path), keyOf(path), path.length + 1];
    const empty = ["No matching tables", "No tables", "No columns"][path.length];
    if (!nodes?.length) return all.push({ key: `${parent} note`, parent, level, kind: error ? "bad" : "dim", text: error?.message ?? (nodes ? empty : "…") });
    const count = PAGE * (pages.get(parent) ?? 1);
    for (const node of nodes.slice(0, count)) {
      const key = keyOf(node.path);
      const isOpen = node.kind === "column" ? undefined : filter && level === 1 ? !closed.has(key) : opened.has(key);
      all.push({ ...node, key, parent, level, isOpen, text: node.path.at(-1) });
      if (isOpen) add(node.path);
    }
    if (nodes.length > count) all.push({ key: `${parent} more`, parent, level, kind: "more", text: `${grouped(nodes.length - count)} more …` });
  };
  add([]);
  return all;
}

function item(line, at) {
  const expanded = line.isOpen === undefined ? undefined : String(line.isOpen);
  const label = [line.text, line.note].filter(Boolean).join(" ");
  const preview = element("button", { type: "button", tabindex: "-1", "data-act": "preview", "aria-label": `Preview ${line.text}` }, "Preview");
  return element(
    "li",
    { role: "treeitem", id: `node${at}`, class: line.kind, "aria-level": line.level, "aria-expanded": expanded, "aria-label": label, title: label },
    element("span", { class: "twist", "data-act": "toggle" }),
    element("span", { class: "name" }, line.text),
    line.note ? element("small", {}, line.note) : undefined,
    line.path?.length === 2 ? preview : undefined,
  );
}

/** The tree. `insert` gets a quoted name and `preview` a query. `open` opens a database, and `refresh` loads the visible nodes again. */
export function schema({ insert, preview }) {
  const tree = element("ul", { role: "tree", tabindex: "0", "aria-label": "Databases and tables", "aria-describedby": "schema-keys" });
  const filter = element("input", { type: "search", placeholder: "Filter tables", "aria-label": "Filter tables", spellcheck: "false" });
  const state = { closed: new Set(), pages: new Map() };
  let [lines, active, wanted] = [[], undefined, ""];
  const mark = (line) => {
    const at = Math.max(0, lines.indexOf(line));
    active = lines[at];
    tree.querySelector("[aria-selected]")?.removeAttribute("aria-selected");
    tree.children[at].setAttribute("aria-selected", "true");
    tree.setAttribute("aria-activedescendant", `node${at}`);
    return tree.children[at];
  };
  const draw = () => {
    const before = lines.indexOf(active);
    lines = visible(listings, wanted, state);
    tree.replaceChildren(...lines.map(item));
    mark(lines.find((line) => line.key === active?.key && line.kind !== "more") ?? lines[before]);
  };
  const listings = new Listings(draw);
  const acts = {
    toggle(line) {
      if (line.isOpen === undefined) return;
      const keys = wanted && line.level === 1 ? state.closed : opened;
      if (!keys.delete(line.key)) keys.add(line.key);
      draw();
    },
    choose(line) {
      if (line.kind === "more") {
        state.pages.set(line.parent, (state.pages.get(line.parent) ?? 1) + 1);
        draw();
      } else if (line.kind === "database") acts.toggle(line);
      else if (line.path) insert(line.kind === "column" ? name(line.text) : quoted(line.path));
    },
    preview: async (line) => line.path?.length === 2 && preview(await previewOf(line.path)),
  };
  tree.addEventListener("click", ({ target }) => {
    const line = lines[[...tree.children].indexOf(target.closest("li"))];
    if (!line) return;
    mark(line);
    acts[target.dataset.act ?? "choose"](line);
  });
  const move = (line) => line && mark(line).scrollIntoView({ block: "nearest" });
  const step = (by) => move(lines[lines.indexOf(active) + by]);
  const keys = {
    ArrowDown: () => step(1),
    ArrowUp: () => step(-1),
    ArrowRight: () => (active.isOpen ? step(1) : acts.toggle(active)),
    ArrowLeft: () => (active.isOpen ? acts.toggle(active) : move(lines.find((line) => line.key === active.parent))),
    Home: () => move(lines[0]),
    End: () => move(lines.at(-1)),
    Enter: () => acts.choose(active),
    " ": () => (active.kind === "database" ? acts.toggle : acts.preview)(active),
  };
  tree.addEventListener("keydown", (event) => {
    if (!keys[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    keys[event.key]();
  });
  filter.addEventListener("input", () => {
    [wanted, active] = [filter.value.trim().toLowerCase(), undefined];
    Object.values(state).forEach((part) => part.clear());
    draw();
  });
  const refresh = () => {
    listings.expire();
    draw();
  };
  const open = (database) => {
    opened.add(keyOf([database]));
    draw();
  };
  const tools = element("div", { class: "row" }, filter, element("button", { type: "button", onclick: refresh }, "Refresh"));
  const hint = element("p", { class: "dim hint", id: "schema-keys" }, "Enter inserts a name, Space previews rows");
  draw();
  const made = element("details", { class: "schema", open: matchMedia("(min-width: 56rem)").matches }, element("summary", {}, "Schema"), tools, tree, hint);
  return { made, open, refresh };
}

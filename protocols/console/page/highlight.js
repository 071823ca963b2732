// SQL highlighting: of statements that are shown, and of the text in an editor.

import { element } from "/elements.js";

/** Words that are rarely the name of a column. */
const KEYWORDS = new Set(`ADD ALL ALTER ANALYZE AND ANTI ANY AS ASC ASOF AUTO_INCREMENT BACKUP BEGIN BETWEEN BY CASCADE CASE CAST CHECK COLLATE COLUMN
  COMMIT CONFLICT CONSTRAINT COPY CREATE CROSS CUBE DATABASE DATABASES DEFAULT DELETE DESC DESCRIBE DISTINCT DO DROP DUPLICATE ELSE END ESCAPE EXCEPT
  EXECUTE EXISTS EXPLAIN FETCH FILTER FLUSH FOLLOWING FOR FOREIGN FROM FULL FUNCTION GLOBAL GRANT GROUP GROUPING HAVING IDENTIFIED IF IGNORE ILIKE IN
  INDEX INNER INSERT INTERSECT INTERVAL INTO IS JOIN KEY KILL LATERAL LEFT LIKE LIMIT LOAD LOCK MATERIALIZED MERGE NATURAL NOT NULLS OFFSET ON OPTIMIZE
  OR ORDER OUTER OVER PARTITION PARTITIONS PERSIST PIPELINE PIVOT POLICY PRECEDING PREPARE PRIMARY PROFILE QUALIFY REBALANCE RECURSIVE REFERENCE
  REFERENCES RENAME REPLACE RESTORE RETURN RETURNING RETURNS REVOKE RIGHT ROLLBACK ROLLUP SAVEPOINT SELECT SEMI SEQUENCE SET SHARD SHOW SORT START
  TABLE TABLES TEMPORARY THEN TO TRANSACTION TRUNCATE UNBOUNDED UNION UNIQUE UNLOCK UNPIVOT UPDATE USE USING VALUES VIEW WHEN WHERE WINDOW WITH`.split(/\s+/));
const TYPES = new Set(`BIGINT BLOB BOOL BOOLEAN CHAR DATE DATETIME DECIMAL DOUBLE ENUM FLOAT INT INTEGER JSON NUMERIC REAL SMALLINT STRUCT TEXT TIME
  TIMESTAMP TIMESTAMPTZ TINYINT UNSIGNED UUID VARCHAR`.split(/\s+/));
const CONSTANTS = new Set(["NULL", "TRUE", "FALSE"]);

/** What opens a comment, a string or a quoted name. */
const OPENING = /--|\/\*|['"`]|(?<![\w$\u0080-\uffff])(?:[eE]'|\$(?:[A-Za-z_]\w*)?\$)/g;
const WORD = /(\d+\.?\d*(?:e[+-]?\d+)?|\?)|[\w$@\u0080-\uffff]+/gi;
/** What the server sends in place of a statement. */
const PLACEHOLDER = /^\((a statement|this coordinator) /;
/** Characters that are highlighted at once. Longer text is shown plain. */
const MOST = 20_000;

/** Where the comment, string or quoted name ends whose content starts at `from`. */
function closing(sql, opening, from) {
  if (opening !== "/*" && !/^e'/i.test(opening)) {
    const last = opening === "--" ? "\n" : opening;
    const at = sql.indexOf(last, from);
    return at < 0 ? sql.length : at + last.length;
  }
  const marks = opening === "/*" ? /\/\*|\*\//g : /\\[^]|''|'/g;
  marks.lastIndex = from;
  for (let depth = 1, mark; (mark = marks.exec(sql)); ) {
    depth += { "/*": 1, "*/": -1, "'": -1 }[mark[0]] ?? 0;
    if (depth === 0) return marks.lastIndex;
  }
  return sql.length;
}

const span = (kind, text) => element("span", { class: `sql-${kind}` }, text);

function wordKind(text, { 0: word, 1: number, index }) {
  const upper = word.toUpperCase();
  if (number || CONSTANTS.has(upper)) return "constant";
  if (text[index - 1] === ".") return undefined;
  if (KEYWORDS.has(upper)) return "keyword";
  if (TYPES.has(upper)) return "type";
  return text[index + word.length] === "(" ? "function" : undefined;
}

/** Appends text that has no comments or quotes. */
function appendWords(made, text) {
  let done = 0;
  for (const found of text.matchAll(WORD)) {
    const kind = wordKind(text, found);
    if (!kind) continue;
    made.append(text.slice(done, found.index), span(kind, found[0]));
    done = found.index + found[0].length;
  }
  made.append(text.slice(done));
}

/**
 * The highlighted text from one offset to another. What precedes it is only searched for open quotes and comments, starting at the last of
 * the `checkpoints`: ascending offsets outside both, to which this adds.
 */
function highlighted(sql, from, to, checkpoints = [0]) {
  const [made, text] = [document.createDocumentFragment(), sql.slice(0, to)];
  if (PLACEHOLDER.test(text)) return text.slice(from);
  for (let at = checkpoints.findLast((offset) => offset <= from); at < text.length; ) {
    OPENING.lastIndex = at;
    const { 0: opening, index: start } = OPENING.exec(text) ?? { index: text.length };
    if (start > from) appendWords(made, text.slice(Math.max(at, from), start));
    if (!opening) break;
    if (start > checkpoints.at(-1) + MOST) checkpoints.push(start);
    at = closing(text, opening, start + opening.length);
    const kind = { "--": "comment", "/*": "comment", '"': "name", "`": "name" }[opening] ?? "string";
    if (at > from) made.append(span(kind, text.slice(Math.max(start, from), at)));
  }
  return made;
}

/** The beginning of a statement, inside a line of text. */
export const sqlLine = (sql, length, attributes = {}) => element("code", attributes, highlighted(sql, 0, length), sql.length > length ? " …" : undefined);

/** A whole statement. */
export const sqlBlock = (sql) => element("pre", { tabindex: "0" }, highlighted(sql, 0, MOST), sql.slice(MOST));

/**
 * Puts a highlighted copy of the visible lines behind a text area, whose own text becomes transparent. Editing, selection and undo remain the
 * browser's. Lines do not wrap, so both have the same layout.
 */
export function highlighting(area) {
  const lines = element("pre", {});
  const made = element("div", { class: "highlighting" }, element("div", { class: "mirror", "aria-hidden": "true" }, lines), area);
  area.wrap = "off";
  let [sql, starts, checkpoints, isComposing] = ["", [0], [0], false];
  // Offsets before the first change stay valid, so a long script is not read again for each key.
  const follow = (text) => {
    if (text === sql) return;
    let same = 0;
    while (same < text.length && text.charCodeAt(same) === sql.charCodeAt(same)) same++;
    [sql, starts, checkpoints] = [text, ...[starts, checkpoints].map((offsets) => offsets.filter((offset) => offset === 0 || offset < same))];
    for (let at = sql.indexOf("\n", starts.at(-1)); at >= 0; at = sql.indexOf("\n", at + 1)) starts.push(at + 1);
  };
  const paint = () => {
    if (!area.isConnected) return;
    follow(area.value);
    const style = getComputedStyle(area);
    // In a zoomed page, the declared height is off by a fraction that adds up over many lines.
    const height = starts.length > 200 ? (area.scrollHeight - 2 * parseFloat(style.paddingTop)) / starts.length : parseFloat(style.lineHeight);
    const first = Math.max(0, Math.floor(area.scrollTop / height) - 1);
    const [from, to] = [starts[first] ?? sql.length, starts[first + Math.ceil(area.clientHeight / height) + 2] ?? sql.length];
    // An input method marks its text in the text area.
    const isPlain = isComposing || to - from > MOST;
    made.classList.toggle("plain", isPlain);
    lines.replaceChildren(isPlain ? "" : highlighted(sql, from, to, checkpoints));
    lines.style.transform = `translate(${-area.scrollLeft}px, ${first * height - area.scrollTop}px)`;
  };
  for (const type of ["compositionstart", "compositionend"]) {
    area.addEventListener(type, () => {
      isComposing = type === "compositionstart";
      paint();
    });
  }
  area.addEventListener("input", paint);
  area.addEventListener("scroll", paint, { passive: true });
  new ResizeObserver(paint).observe(area);
  return made;
}

// Panels: each is made of the rows of a statement, which it shows and which opens in the editor.

import { element } from "/elements.js";
import { sqlBlock, sqlLine } from "/highlight.js";
import { objects, query } from "/server.js";
import { small } from "/table.js";

/** Milliseconds between two looks. */
const AGAIN = 2000;

/** The statement that something is made of, with the way into the editor. */
export function statement(sql) {
  const open = element("a", { href: `#/sql/${encodeURIComponent(sql)}`, "aria-label": `Open in the editor: ${sql.slice(0, 200)}` }, "Open");
  return element("footer", { class: "statement" }, sqlLine(sql, 400, { title: sql }), open);
}

/** A part for `watch` that shows the rows of a statement as a table. */
export function panel(title, columns, sql, every = 5000, empty = "None.") {
  return { title, sql, every, make: (rows) => (rows.length ? small(title, columns, rows) : element("p", { class: "dim" }, empty)) };
}

/** The links that lead to a place. */
export function path(...steps) {
  const links = steps.flatMap(([title, ...parts], at) => {
    const last = at === steps.length - 1;
    const address = `#/${parts.map(encodeURIComponent).join("/")}`;
    return [at ? element("span", { "aria-hidden": "true" }, " / ") : undefined, last ? element("strong", { "aria-current": "page" }, title) : element("a", { href: address }, title)];
  });
  return element("nav", { class: "path", "aria-label": "Place" }, ...links);
}

/**
 * Shows panels that look at the server again and again. A part has a title, its statement, and `make`, which makes an element of its rows.
 * It keeps the last one when the statement fails, unless it is only good `fresh`. `every`: milliseconds between two looks; `also`: other
 * statements that `make` uses. Input in its `note` makes it look at once.
 */
export function watch(main, parts) {
  let shows = true;
  const place = element("div", { class: "panels" });
  main.append(place);
  for (const { title, sql, make, fresh, every = AGAIN, kind = "", note, also = [] } of parts) {
    const [content, trouble] = [element("div", { class: "content" }), element("p", { class: "bad", role: "alert" })];
    const head = element("header", {}, element("h2", {}, title), note);
    const panel = element("section", { class: `panel ${kind}`, "aria-label": title }, head, trouble, content, ...[sql, ...also].map(statement));
    place.append(panel);
    content.append(element("p", { class: "dim" }, "…"));
    let [timer, looks] = [undefined, 0];
    const look = async () => {
      clearTimeout(timer);
      const own = ++looks;
      if (!document.hidden) {
        try {
          const made = await make(objects(await query(sql)));
          // A part that is read or used stays as it is.
          if (own === looks && !content.contains(document.activeElement) && !content.querySelector("details[open]")) content.replaceChildren(made);
          trouble.textContent = "";
        } catch (error) {
          trouble.textContent = error.message;
          if (fresh || content.textContent === "…") content.replaceChildren();
        }
      }
      if (own === looks) timer = setTimeout(() => shows && look(), every);
    };
    note?.addEventListener("input", look);
    look();
  }
  return () => (shows = false);
}

/** A button that asks before it runs a statement. */
export function doing(title, sql, sure) {
  const act = async (event) => {
    const button = event.currentTarget;
    if (sure && !(await confirmed(sure, sql))) return;
    button.disabled = true;
    try {
      await query(sql);
    } catch (error) {
      await confirmed(error.message, sql, false);
    }
    button.disabled = false;
    button.blur();
  };
  return element("button", { type: "button", title: sql, onclick: act }, title);
}

/** Asks whether a statement is to run; without a choice it only shows what came of it. */
function confirmed(question, sql, choice = true) {
  const no = choice ? element("button", { type: "submit", value: "" }, "Cancel") : undefined;
  const yes = element("button", { type: "submit", value: "yes", class: "main" }, choice ? "Run it" : "Close");
  const form = element("form", { method: "dialog" }, element("p", {}, question), sqlBlock(sql), element("div", { class: "row end" }, no, yes));
  const dialog = element("dialog", { "aria-label": question }, form);
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    });
  });
}

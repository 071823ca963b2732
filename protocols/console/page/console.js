// The page: login, and one view at a time, which the address names: #/view/argument/...

import { archive } from "/archive.js";
import { cluster } from "/cluster.js";
import { editor } from "/editor.js";
import { element } from "/elements.js";
import { metrics } from "/metrics.js";
import { pipelines } from "/pipelines.js";
import { profile } from "/profile.js";
import { queries } from "/queries.js";
import { current, login, logout, whenLoggedOut } from "/server.js";
import { sessions } from "/sessions.js";
import { storage } from "/storage.js";
import { topQueries } from "/top.js";
import { materializedViews } from "/views.js";

const VIEWS = [
  ["sql", "SQL", editor],
  ["profile", "Profile", profile],
  ["queries", "Queries", queries],
  ["top", "Top queries", topQueries],
  ["sessions", "Sessions", sessions],
  ["storage", "Storage", storage],
  ["pipelines", "Pipelines", pipelines],
  ["views", "Views", materializedViews],
  ["archive", "Archive", archive],
  ["metrics", "Metrics", metrics],
  ["cluster", "Cluster", cluster],
];

/** Set between a logout and the next page, which must not log in by itself on a server without a password. */
const LOGGED_OUT = "stoa.out";

const main = document.getElementById("main");
const dialog = document.getElementById("login");
const form = dialog.querySelector("form");
/** Ends what the view that is shown does by itself. */
let leave;
let user;
/** The address that a click on this page has asked for. Any other address may be a link from anybody, and must not run SQL. */
let requested;

/** Shows a view after a click. */
function go(view, ...parts) {
  const target = `#/${[view, ...parts].map(encodeURIComponent).join("/")}`;
  requested = target;
  if (location.hash === target) show();
  else location.hash = target;
}

/** A part of the address; one that is cut short is shown as it is. */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function show() {
  const [, view, ...rest] = location.hash.split("/");
  const [id, title, open] = VIEWS.find(([id]) => id === view) ?? VIEWS[0];
  // A link that sorts or narrows a view keeps the keyboard's focus in the view.
  const focused = main.className === id && main.contains(document.activeElement) && document.activeElement.matches("a, input");
  leave?.();
  main.replaceChildren();
  main.className = id;
  main.scrollTop = 0;
  document.title = `${title} – Stoa`;
  for (const link of document.querySelectorAll("#views a")) {
    if (link.dataset.view === id) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  const parts = rest.map(decoded);
  const clicked = requested === location.hash;
  requested = undefined;
  leave = open(main, { argument: parts.join("/"), parts, go, user, clicked });
  if (focused && document.activeElement === document.body) main.focus();
}

function welcome(found) {
  // Nothing of one user stays on the page of the next.
  if (user && user.user !== found.user) return location.reload();
  const is_new = !user;
  user = found;
  const links = VIEWS.filter(([id]) => id !== "cluster" || user.cluster).map(([id, title]) => element("a", { href: `#/${id}`, "data-view": id }, title));
  document.getElementById("views").replaceChildren(...links);
  document.getElementById("who").textContent = user.user;
  document.getElementById("who").title = `Stoa ${user.version}`;
  document.getElementById("leave").hidden = false;
  // A session that ended in the middle of work goes on where it was.
  if (is_new) show();
}

function ask(why) {
  document.getElementById("login-why").textContent = why ?? "";
  if (!dialog.open) dialog.showModal();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const button = form.querySelector("button");
  button.disabled = true;
  try {
    welcome(await login(form.user.value, form.password.value));
    form.password.value = "";
    dialog.close();
  } catch (error) {
    ask(error.message);
    form.password.select();
  }
  button.disabled = false;
});
dialog.addEventListener("cancel", (event) => event.preventDefault());
document.getElementById("leave").addEventListener("click", async () => {
  await logout().catch(() => {});
  sessionStorage.setItem(LOGGED_OUT, "1");
  location.reload();
});
window.addEventListener("hashchange", show);
whenLoggedOut(ask);
if (sessionStorage.getItem(LOGGED_OUT)) ask();
else current().then(welcome, (error) => ask(error.status === 401 ? "" : error.message));
sessionStorage.removeItem(LOGGED_OUT);

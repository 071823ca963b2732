// Requests to the server that the page came from. Everything that the page shows comes from SQL statements.

/** A request that the server did not carry out. */
export class Refused extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

let loggedOut = () => {};

/** Calls `act` with the reason when the server wants a login. */
export function whenLoggedOut(act) {
  loggedOut = act;
}

async function post(path, body, keepalive = false) {
  let response;
  try {
    const headers = { "content-type": "application/json", "x-stoa": "console" };
    response = await fetch(path, { method: "POST", headers, keepalive, body: JSON.stringify(body) });
  } catch {
    throw new Refused(0, "The server is not responding.");
  }
  const answer = await response.json().catch(() => ({ error: `The server answered with status ${response.status}.` }));
  if (response.ok) return answer;
  if (response.status === 401 && path !== "/api/login") loggedOut(answer.error);
  throw new Refused(response.status, answer.error);
}

/** The user that the browser is logged in as. */
export const current = () => post("/api/login", {});
export const login = (user, password) => post("/api/login", { user, password });
export const logout = () => post("/api/logout", {});

/** Milliseconds between the heartbeats of a tab. */
const HEARTBEAT = 20000;

/** Keeps the transaction and locks of a tab for as long as the page is open. */
export function keepOpen(tab) {
  setInterval(() => post("/api/heartbeat", { tab }).catch(() => {}), HEARTBEAT);
  // A page in the back/forward cache may return.
  addEventListener("pagehide", (event) => event.persisted || post("/api/close", { tab }, true).catch(() => {}));
}

let count = 0;

/** Runs statements in the session of a tab: the promise of their results, and what cancels them. `single` refuses several statements. */
export function run(sql, { rows = 1000, tab = "", watches = false, single = false } = {}) {
  const id = `${Date.now()}-${count++}`;
  return { answer: post("/api/run", { sql, rows, tab, id, watches, single }), cancel: () => post("/api/cancel", { id }) };
}

/** The result of one statement that a panel is made of. */
export async function query(sql, rows = 10000) {
  const answer = await run(sql, { rows, watches: true, single: true }).answer;
  if (answer.error) throw new Error(answer.error.message);
  return answer.results.at(-1);
}

/** The rows of a result as objects by column, names in lower case. */
export function objects(result) {
  const names = result.columns.map((column) => column.name.toLowerCase());
  return result.rows.map((row) => Object.fromEntries(row.map((value, at) => [names[at], value])));
}

/** A name as SQL has it. */
export const name = (text) => `"${text.replaceAll('"', '""')}"`;

/** A text as SQL has it. */
export const literal = (text) => `'${text.replaceAll("'", "''")}'`;

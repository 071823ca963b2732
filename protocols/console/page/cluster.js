// A cluster: leaves in their groups with the partitions that they have, and what a repair would move.

import { bytes, counted, element, groupBy } from "/elements.js";
import { doing, path, watch } from "/panels.js";
import { name, objects, query } from "/server.js";
import { small } from "/table.js";

/** How the copies of partitions stand. */
const COPIES = "SHOW CLUSTER STATUS";
const REDUNDANCIES = ["1", "2", "3"];

function databases(rows) {
  const open = (row) => element("a", { href: `#/cluster/${encodeURIComponent(row.database)}` }, row.database);
  const lacks = (row) => {
    if (row.offline_partitions) return element("span", { class: "tag bad" }, `offline: ${row.offline_partitions}`);
    if (row.partitions_without_replica) return element("span", { class: "tag warn" }, `replica missing: ${row.partitions_without_replica}`);
    return element("span", { class: "tag good" }, "complete");
  };
  return small("Databases", [["Database", open, "wide"], ["Partitions", (row) => row.partitions, true], ["Copies", (row) => row.redundancy, true], ["State", lacks]], rows);
}

/** The database of a copy, whose name is DATABASE_PARTITION. */
const databaseOf = (copy) => copy.database_name.replace(/_[^_]+$/, "");

/** A partition on a leaf, and how far it is behind its master. */
function partition(copy, ends) {
  const end = copy.role === "Master" ? undefined : ends.get(copy.database_name);
  const lag = end === undefined ? 0 : Math.max(0, end - Number(copy.position));
  const behind = lag ? `, ${lag} log records behind` : "";
  const what = `${copy.database_name}: ${copy.role}, ${copy.state}, ${bytes(copy.bytes)}${behind}`;
  const kind = `part${copy.role === "Master" ? " master" : ""}${lag ? " late" : ""}`;
  return element("li", { class: kind, title: what, "aria-label": what }, copy.database_name.split("_").at(-1), lag ? element("small", {}, ` −${lag}`) : undefined);
}

function leaf(row, copies, ends) {
  const is_there = row.state === "online";
  const own = copies.filter((copy) => copy.host === row.host && copy.port === row.port);
  const masters = own.filter((copy) => copy.role === "Master").length;
  const tiles = ([database, copies]) => {
    const list = element("ul", { class: "parts", "aria-label": `Partitions of ${database}` }, ...copies.map((copy) => partition(copy, ends)));
    return element("div", { class: "tiles" }, element("a", { href: `#/cluster/${encodeURIComponent(database)}`, title: database }, database), list);
  };
  const facts = is_there
    ? `${bytes(row.free_disk_bytes)} free, answers in ${Number(row.average_roundtrip_latency_ms).toFixed(1)} ms`
    : "what it has is not read from here";
  return element(
    "article",
    { class: is_there ? "leaf" : "leaf away" },
    element("header", {}, element("strong", {}, `${row.host}:${row.port}`), element("span", { class: `tag ${is_there ? "good" : "bad"}` }, row.state)),
    element("p", { class: "dim" }, facts),
    row.details ? element("p", { class: "bad" }, row.details) : undefined,
    element("p", { class: "dim" }, `${counted(masters, "master")}, ${counted(own.length - masters, "replica")}`),
    ...[...groupBy(own, databaseOf)].map(tiles),
  );
}

/** What a repair would do, with the button that does it. */
const moves = (statement, sure) => (rows) => {
  if (!rows.length) return element("p", { class: "dim" }, "Nothing would move.");
  const columns = [
    ["Step", (row) => row.action, "wide"],
    ["Partition", (row) => row.ordinal, true],
    ["To", (row) => `${row.target_host}:${row.target_port}`],
    ["Size", (row) => bytes(row.bytes), true],
    ["", (row) => row.details],
  ];
  const all = rows.reduce((sum, row) => sum + Number(row.bytes), 0);
  const button = doing(`Do these ${rows.length} steps`, statement, `${sure} ${bytes(all)} are to be copied.`);
  return element("div", {}, small("Steps", columns, rows), element("p", {}, button));
};

/** The redundancy and the partition count of a database, with links to the plans that change them. */
const layout = (database) => (rows) => {
  const row = rows.find((other) => other.database.toLowerCase() === database.toLowerCase());
  if (!row) return element("p", { class: "dim" }, "The database does not exist.");
  const link = (change, title) => element("a", { href: `#/cluster/${encodeURIComponent(database)}/${change}` }, title);
  const others = REDUNDANCIES.filter((copies) => copies !== String(row.redundancy));
  return element(
    "div",
    {},
    element("p", {}, `${counted(Number(row.partitions), "partition")}, redundancy ${row.redundancy}`),
    element("p", { class: "row" }, link("split", `Split into ${2 * row.partitions} partitions`), ...others.map((copies) => link(copies, `Change to redundancy ${copies}`))),
  );
};

/** The panel with the plan of the change that a link of `layout` names, if any. */
function alteration(database, change) {
  const alter = `ALTER DATABASE ${name(database)}`;
  if (REDUNDANCIES.includes(change)) {
    const sql = `${alter} REDUNDANCY ${change}`;
    return [{ title: `Plan for redundancy ${change}`, sql: `EXPLAIN ${sql}`, fresh: true, make: moves(sql, `Change the redundancy to ${change}?`) }];
  }
  if (change !== "split") return [];
  const sql = `${alter} SPLIT PARTITIONS`;
  const make = (rows) => {
    const columns = Object.keys(rows[0] ?? {}).map((key) => [key.replaceAll("_", " "), (row) => row[key]]);
    const button = doing("Split the partitions", sql, "Double the number of partitions? A split cannot be undone.");
    return element("div", {}, small("Steps", columns, rows), element("p", {}, button));
  };
  return [{ title: "Plan for a split", sql: `EXPLAIN ${sql}`, fresh: true, make }];
}

export function cluster(main, { parts: [database, change] }) {
  const leaves = async (rows) => {
    const copies = objects(await query(COPIES)).filter((row) => row.database_name && (!database || databaseOf(row) === database));
    const ends = new Map(copies.filter((copy) => copy.role === "Master").map((copy) => [copy.database_name, Number(copy.position)]));
    const groups = [...new Set(rows.map((row) => row.availability_group))].sort();
    const of = (group) => rows.filter((row) => row.availability_group === group).map((row) => leaf(row, copies, ends));
    const made = groups.map((group) => element("section", { class: "group" }, element("h3", {}, `Group ${group}`), element("div", { class: "leaves" }, ...of(group))));
    return element("div", { class: "groups" }, ...made);
  };
  const coordinators = (rows) => {
    const state = (row) => element("span", { class: `tag ${row.state === "online" ? "good" : "bad"}` }, row.state);
    return small("Coordinators", [["Address", (row) => `${row.host}:${row.port}`, "wide"], ["Role", (row) => row.role], ["State", state]], rows);
  };
  const legend = element("span", { class: "legend dim" }, element("span", { class: "part master" }, "master"), element("span", { class: "part" }, "replica"), element("span", { class: "part late" }, "behind"));
  const all = [
    { title: "Leaves", sql: "SHOW LEAVES", also: [COPIES], make: leaves, note: legend },
    { title: "Databases", sql: "SHOW DATABASES", make: databases },
    { title: "Coordinators", sql: "SHOW AGGREGATORS", make: coordinators },
  ];
  if (!database) return watch(main, all);
  main.append(path(["Cluster", "cluster"], [database, "cluster", database]));
  const on = ` ON ${name(database)}`;
  const [restore, rebalance] = [`RESTORE REDUNDANCY${on}`, `REBALANCE PARTITIONS${on}`];
  return watch(main, [
    all[0],
    { title: "Partitions and redundancy", sql: "SHOW DATABASES", make: layout(database) },
    ...alteration(database, change),
    { title: "What restoring the copies would do", sql: `EXPLAIN ${restore}`, fresh: true, make: moves(restore, "Make the missing copies?") },
    { title: "What a rebalance would do", sql: `EXPLAIN ${rebalance}`, fresh: true, make: moves(rebalance, "Move these partitions?") },
  ]);
}

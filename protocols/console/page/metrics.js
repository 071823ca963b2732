// The last hour of every node, as small charts.

import { brief, bytes, element, time } from "/elements.js";
import { lines } from "/chart.js";
import { watch } from "/panels.js";

const EVERY = 10_000;
const NODE = "coalesce(host || ':' || port, 'this server')";
/** The leaf that the only label of a metric names. */
const LEAF = `split_part(labels, '"', 2)`;

/** The values of a metric by node, those of all its labels together. */
const values = (metric, extra = "") => `SELECT time, ${NODE} AS node, sum(value) AS value
FROM information_schema.METRICS WHERE metric = '${metric}'${extra} GROUP BY time, host, port ORDER BY time`;

/** How fast a counter grows, a second. */
const rates = (metric) => `SELECT time, node, (value - lag(value) OVER w) / extract(epoch FROM time - lag(time) OVER w) AS value
FROM (${values(metric).replace(" ORDER BY time", "")}) AS counted
WINDOW w AS (PARTITION BY node ORDER BY time) ORDER BY time`;

/** The mean of a histogram between two samples, in milliseconds. */
const means = (metric, of = NODE) => `SELECT time, node, 1000 * (seconds - lag(seconds) OVER w) / nullif(count - lag(count) OVER w, 0) AS value
FROM (SELECT time, ${of} AS node, sum(value) FILTER (WHERE metric = '${metric}_sum') AS seconds, sum(value) FILTER (WHERE metric = '${metric}_count') AS count
  FROM information_schema.METRICS WHERE metric IN ('${metric}_sum', '${metric}_count') GROUP BY 1, 2) AS measured
WINDOW w AS (PARTITION BY node ORDER BY time) ORDER BY time`;

/** A latency that coordinators measure, by leaf, in milliseconds. */
const latencies = (metric) => `SELECT time, ${LEAF} AS node, 1000 * value AS value
FROM information_schema.METRICS WHERE metric = '${metric}' ORDER BY time`;

/** Title, statement, how a value is written, and whether only clusters have it. */
const CHARTS = [
  ["Statements a second", rates("stoa_statements_total"), brief],
  ["Mean time of a statement", means("stoa_statement_seconds"), time],
  ["Running queries", values("stoa_queries_running"), brief],
  ["Memory of queries", values("stoa_memory_used_bytes"), bytes, true],
  ["Memory of the process", values("process_resident_memory_bytes"), bytes],
  ["Rows between nodes, a second", rates("stoa_sent_bytes_total"), bytes, true],
  ["Log records that replicas lack", values("stoa_replica_lag_records"), brief, true],
  ["Round trip to each leaf", latencies("stoa_leaf_round_trip_seconds"), time, true],
  ["Disk sync of each leaf", latencies("stoa_leaf_sync_seconds"), time, true],
  ["Replica latency", means("stoa_replica_write_seconds", `${NODE} || ' to ' || ${LEAF}`), time, true],
  ["Free disk", values("stoa_disk_free_bytes"), bytes],
  ["Damaged files", values("stoa_damaged_files"), brief],
  ["Repaired files", values("stoa_repaired_files_total"), brief, true],
];

export function metrics(main, { user }) {
  const part = ([title, sql, show]) => ({ title, sql, every: EVERY, kind: "small", make: (rows) => lines(rows, show, title) });
  main.append(element("p", { class: "dim" }, `The last hour, a value every five seconds.${user.cluster ? " Prometheus gets the same from nodes with --metrics." : ""}`));
  return watch(main, CHARTS.filter(([, , , cluster]) => !cluster || user.cluster).map(part));
}

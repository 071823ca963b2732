// Charts. A result: its first column along the axis, every column of numbers as bars or, for many rows and for dates, as a line. Metrics: a
// line for each node over time.

import { draw, element } from "/elements.js";

export const COLOURS = ["#3b7ddd", "#e8702a", "#2f9e63", "#a855c7", "#c9a227", "#d6336c"];
const [WIDTH, HEIGHT, LEFT, BOTTOM, TOP] = [900, 320, 70, 40, 24];
/** Rows that a chart shows. */
const MOST = 2000;

/** The columns that a chart shows; none: there is nothing to draw. */
export function series(result) {
  return result.columns.map((column, at) => ({ ...column, at })).filter((column) => column.numeric && column.at > 0).slice(0, COLOURS.length);
}

/** The chart of a result that has columns of numbers behind its first one. */
export function chart(result) {
  const shown = series(result);
  const rows = result.rows.slice(0, MOST);
  const values = shown.map((column) => rows.map((row) => (row[column.at] === null ? null : Number(row[column.at]))));
  const all = values.flat().filter((value) => value !== null && Number.isFinite(value));
  const [low, high] = [Math.min(0, ...all), Math.max(0, ...all)];
  const span = high - low || 1;
  const y = (value) => TOP + ((high - value) / span) * (HEIGHT - BOTTOM - TOP);
  const step = (WIDTH - LEFT) / Math.max(rows.length, 1);
  const label = `Chart of ${shown.map((column) => column.name).join(", ")} by ${result.columns[0].name}`;
  const svg = draw("svg", { class: "chart", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": label });
  for (let tick = 0; tick <= 4; tick++) {
    const value = low + (span * tick) / 4;
    svg.append(draw("line", { class: "axis", x1: LEFT, x2: WIDTH, y1: y(value), y2: y(value) }));
    const text = Number(value.toPrecision(4)).toLocaleString("en-US");
    svg.append(draw("text", { x: LEFT - 6, y: y(value) + 4, "text-anchor": "end" }, text));
  }
  const is_line = rows.length > 30 || /DATE|TIME/.test(result.columns[0].type ?? "");
  values.forEach((column, at) => {
    const x = (row) => LEFT + (row + 0.5) * step;
    if (is_line) {
      const points = column.map((value, row) => (value === null ? "" : `${x(row)},${y(value)}`)).filter(Boolean);
      svg.append(draw("polyline", { points: points.join(" "), fill: "none", stroke: COLOURS[at], "stroke-width": 2 }));
    } else {
      const width = (step * 0.8) / values.length;
      column.forEach((value, row) => {
        if (value === null) return;
        const box = { x: LEFT + row * step + step * 0.1 + at * width, y: Math.min(y(value), y(0)), width, height: Math.abs(y(value) - y(0)) };
        const bar = draw("rect", { ...box, fill: COLOURS[at] });
        bar.append(draw("title", {}, `${rows[row][0] ?? "NULL"}: ${value}`));
        svg.append(bar);
      });
    }
    svg.append(draw("text", { x: LEFT + 10 + at * 140, y: 14 }, `● ${shown[at].name.slice(0, 18)}`));
    svg.lastChild.style.fill = COLOURS[at];
  });
  const every = Math.ceil(rows.length / 10);
  rows.forEach((row, at) => {
    if (at % every) return;
    svg.append(draw("text", { x: LEFT + (at + 0.5) * step, y: HEIGHT - 16, "text-anchor": "middle" }, (row[0] ?? "NULL").slice(0, 14)));
  });
  return svg;
}

/** Lines that have a name below the chart; of more, the pointer names the nearest. */
const NAMED = 6;

/** What nodes measured over time: rows with time, node and value. The chart fits any width, so its texts are not in the drawing. */
export function lines(rows, show, title) {
  const nodes = new Map();
  /** The pieces of each line: where a value is missing, there is a gap. */
  const pieces = new Map();
  for (const { time, node, value } of rows) {
    if (!pieces.has(node)) pieces.set(node, [[]]);
    if (value === null) {
      pieces.get(node).push([]);
      continue;
    }
    const point = [Date.parse(`${time.replace(" ", "T")}Z`), Number(value)];
    pieces.get(node).at(-1).push(point);
    if (!nodes.has(node)) nodes.set(node, []);
    nodes.get(node).push(point);
  }
  const all = [...nodes.values()].flat();
  if (all.length < 2) return element("p", { class: "dim" }, "There is a chart as soon as there are a few values.");
  const [from, to] = [Math.min(...all.map(([at]) => at)), Math.max(...all.map(([at]) => at))];
  const largest = Math.max(...all.map(([, value]) => value));
  const high = largest || 1;
  const x = (at) => (1000 * (at - from)) / (to - from || 1);
  const y = (value) => 100 - (96 * value) / high;
  const last = [...nodes].map(([, points]) => points.at(-1)[1]);
  const label = `${title}: ${last.map(show).join(", ")} now, at most ${show(largest)} in the last hour`;
  const svg = draw("svg", { viewBox: "0 0 1000 100", preserveAspectRatio: "none", role: "img", "aria-label": label });
  for (const part of [0, 0.5, 1]) svg.append(draw("line", { class: "axis", x1: 0, x2: 1000, y1: y(part * high), y2: y(part * high) }));
  [...nodes.keys()].forEach((node, at) => {
    for (const points of pieces.get(node).filter((points) => points.length)) {
      // One value alone is a dot.
      const path = (points.length > 1 ? points : [points[0], points[0]]).map(([when, value]) => `${x(when).toFixed(1)},${y(value).toFixed(2)}`).join(" ");
      if (nodes.size === 1) svg.append(draw("polygon", { class: "area", points: `${x(points[0][0])},100 ${path} ${x(points.at(-1)[0])},100` }));
      svg.append(draw("polyline", { points: path, fill: "none", stroke: COLOURS[at % COLOURS.length], "vector-effect": "non-scaling-stroke" }));
    }
  });
  const clock = (at) => new Date(at).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit" });
  const reading = element("output", { class: "reading" }, nodes.size === 1 ? show(last[0]) : "");
  const names = [...nodes].slice(0, NAMED).map(([node, points], at) => {
    const dot = element("span", { class: "dot" });
    dot.style.background = COLOURS[at % COLOURS.length];
    return element("span", {}, dot, `${node}: ${show(points.at(-1)[1])}`);
  });
  const marker = element("span", { class: "marker", hidden: true });
  const area = element("div", { class: "plot" }, svg, marker);
  area.addEventListener("pointermove", (event) => {
    const box = area.getBoundingClientRect();
    const when = from + ((event.clientX - box.left) / box.width) * (to - from);
    const wanted = (100 * (event.clientY - box.top)) / box.height;
    const near = ([, points]) => points.reduce((best, point) => (Math.abs(point[0] - when) < Math.abs(best[0] - when) ? point : best));
    const found = [...nodes].map((entry) => [entry[0], near(entry)]).sort((a, b) => Math.abs(y(a[1][1]) - wanted) - Math.abs(y(b[1][1]) - wanted));
    const [node, [at, value]] = found[0];
    marker.hidden = false;
    marker.style.left = `${x(at) / 10}%`;
    reading.textContent = `${clock(at)}${nodes.size > 1 ? `, ${node}` : ""}: ${show(value)}`;
  });
  area.addEventListener("pointerleave", () => {
    marker.hidden = true;
    reading.textContent = nodes.size === 1 ? show(last[0]) : "";
  });
  const scale = element("div", { class: "scale dim" }, element("span", {}, clock(from)), element("span", {}, `at most ${show(largest)}`), element("span", {}, clock(to)));
  const legend = nodes.size > 1 && nodes.size <= NAMED ? element("div", { class: "names dim" }, ...names) : undefined;
  return element("div", { class: "lines" }, reading, area, scale, legend);
}

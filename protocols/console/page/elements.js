// Elements, and values as people read them.

/** An element with attributes and children. Texts are text, whatever is in them. */
export function element(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) made.addEventListener(key.slice(2), value);
    else if (value === true) made.setAttribute(key, "");
    else if (value !== false && value !== undefined) made.setAttribute(key, value);
  }
  made.append(...children.filter((child) => child !== undefined && child !== null));
  return made;
}

/** A part of a drawing. */
export function draw(tag, attributes, text) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  if (text !== undefined) made.textContent = text;
  return made;
}

/** A bar that is so much of its place, from 0 to 1. */
export function bar(share, kind = "") {
  const [fill, made] = [element("span", {}), element("span", { class: `bar ${kind}`, role: "presentation" })];
  fill.style.width = `${100 * Math.min(1, Math.max(0, share || 0))}%`;
  made.append(fill);
  return made;
}

/** A number of bytes for people. */
export function bytes(number) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let value = Number(number) || 0;
  let unit = 0;
  while (value >= 1000 && unit < units.length - 1) [value, unit] = [value / 1000, unit + 1];
  return `${value >= 100 || unit === 0 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/** A number with its thousands apart. */
export const grouped = (number) => Number(number).toLocaleString("en-US");

/** A number in few characters. */
export function brief(number) {
  const value = Number(number);
  if (Math.abs(value) >= 10_000) return new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 }).format(value);
  return String(Number(value.toPrecision(3)));
}

/** Milliseconds for people. */
export function time(ms) {
  if (ms >= 120_000) return `${Math.round(ms / 60_000)} min`;
  if (ms >= 1000) return `${(ms / 1000).toFixed(2)} s`;
  if (ms < 0.01) return "0 ms";
  return `${Number(ms) >= 100 ? Math.round(ms) : Number(Number(ms).toPrecision(2))} ms`;
}

/** What a share is in percent. */
export const percent = (part, all) => (all ? `${Math.round((100 * part) / all)} %` : "0 %");

/** A count with its noun: 1 row, 2 rows. */
export const counted = (number, noun) => `${grouped(number)} ${noun}${Number(number) === 1 ? "" : "s"}`;

/** A map from each key to its items, in their order. */
export function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}

// SPDX-License-Identifier: Apache-2.0
// Numbers with their units, and the small elements that several tables use.
import { html } from "./dom.js";

const scaled = (base, units) => (value) => {
  if (value === null || value === undefined) return "–";
  let unit = 0;
  for (; value >= base && unit < units.length - 1; unit++) value /= base;
  return `${Number(value.toPrecision(3))}${units[unit]}`;
};
export const amount = scaled(1000, ["", "k", "M", "G"]);
export const duration = scaled(1000, [" µs", " ms", " s"]);
export const size = scaled(1024, [" B", " KiB", " MiB", " GiB", " TiB"]);

export const badge = (text, style) => html("span", { class: `badge ${style}` }, text);
export const quiet = (text) => html("div", { class: "quiet" }, text);

export function age(s) {
  const [unit, name] = s < 120 ? [1, "s"] : s < 7200 ? [60, "min"] : [3600, "hours"];
  return `${Math.floor(s / unit)} ${name}`;
}

// A column for nodes and gateways.
const RECENT_S = 600;
export const RESTARTS_COLUMN = ["Restarts", (p) => !p.restarts ? "–"
  : html("span", { class: p.restarted_ago_s < RECENT_S ? "warning" : "" }, `${p.restarts}, last ${age(p.restarted_ago_s)} ago`),
"labelled", (p) => p.restarts];

// The marks are elements of their own, so that no key can look like one.
export function keyName({ key, key_cut }) {
  if (key === undefined) return "–";
  if (key === "") return html("i", { class: "quiet" }, "empty key");
  const mark = key_cut ? [html("i", { class: "quiet" }, "… cut short")] : [];
  return html("span", {}, html("code", {}, key), ...mark);
}

export const gauge = (text, value, max) =>
  max ? html("label", {}, text, html("meter", { value, max, high: 0.8 * max })) : "–";

export const memory = (value, max) =>
  gauge(`${Math.floor(100 * value / max)}% of ${size(max)}`, value, max);

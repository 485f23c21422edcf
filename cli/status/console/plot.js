// SPDX-License-Identifier: Apache-2.0
import { html, show, svg } from "./dom.js";

const HEIGHT = 170, LEFT = 56, RIGHT = 4, TOP = 8, BOTTOM = 22, STEPS = 4;

export const clock = (ms) => new Date(ms).toLocaleTimeString([], { hourCycle: "h23" });

export function dateAndClock(ms) {
  const d = new Date(ms), two = (n) => String(n).padStart(2, "0");
  return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${clock(ms)}`;
}

// The least of 1, 2, 5, 10, ... with which the axis reaches `most`.
function stepFor(most) {
  const power = 10 ** Math.floor(Math.log10(most / STEPS));
  return [1, 2, 5, 10].find((k) => k * power * STEPS >= most) * power;
}

// A value that is not known leaves a gap, and one between two gaps is a dot.
function line(points, style) {
  const d = points.map((p, i) => (p ? `${points[i - 1] ? "L" : "M"}${p}` : "")).join("");
  const dots = points.filter((p, i) => p && !points[i - 1] && !points[i + 1]);
  return [
    svg("path", { class: style, d }),
    ...dots.map(([cx, cy]) => svg("circle", { class: style, cx, cy, r: 2 })),
  ];
}

// Draws series of { name, field, style } over time, on a linear axis that begins at zero.
export function plot(id, history, series, format) {
  const width = document.getElementById(id).clientWidth;
  const last = history.at(-1);
  const span = Math.max(last.time_ms - history[0].time_ms, 10000);
  const values = series.flatMap((s) => history.map((h) => h.load[s.field]));
  const step = stepFor(Math.max(STEPS, ...values));
  const x = (ms) => width - RIGHT - ((last.time_ms - ms) / span) * (width - LEFT - RIGHT);
  const y = (value) => TOP + (1 - value / (step * STEPS)) * (HEIGHT - TOP - BOTTOM);
  const label = series.map((s) => `${s.name} ${format(last.load[s.field])}`).join(", ");
  const picture = svg("svg", { width: "100%", height: HEIGHT, role: "img", "aria-label": label });

  for (let v = 0; v <= step * STEPS; v += step) {
    picture.append(
      svg("line", { x1: LEFT, x2: width - RIGHT, y1: y(v), y2: y(v) }),
      svg("text", { x: LEFT - 6, y: y(v) + 4, "text-anchor": "end" }, format(v)),
    );
  }
  ["end", "middle", "start"].forEach((anchor, i) => {
    const ms = last.time_ms - (span * i) / 2;
    picture.append(svg("text", { x: x(ms), y: HEIGHT - 5, "text-anchor": anchor }, clock(ms)));
  });
  for (const { field, style } of series) {
    const point = (h) => h.load[field] !== null && [x(h.time_ms), y(h.load[field])];
    picture.append(...line(history.map(point), style));
  }
  const mark = (s) => svg("svg", { width: 32, height: 10 }, ...line([[0, 5], [26, 5]], s.style));
  const legend = series.map((s) => html("li", {}, mark(s), s.name));
  show(id, picture, html("ul", { class: "legend" }, ...legend));
}

// SPDX-License-Identifier: Apache-2.0
// Shows what /state says; avocado-top(1) describes its fields.
import { html, rows, show } from "./dom.js";
import { clock, plot } from "./plot.js";

const POLL_MS = 1000, PATIENCE_MS = 10000;
const STYLES = {
  whole: "good", voting: "good", standby: "notice", spare: "notice",
  degraded: "warning", joining: "warning",
};

const scaled = (base, units) => (value) => {
  if (value === null || value === undefined) return "–";
  let unit = 0;
  for (; value >= base && unit < units.length - 1; unit++) value /= base;
  return `${Number(value.toPrecision(3))}${units[unit]}`;
};
const amount = scaled(1000, ["", "k", "M", "G"]);
const duration = scaled(1000, [" µs", " ms", " s"]);
const size = scaled(1024, [" B", " KiB", " MiB", " GiB", " TiB"]);

const badge = (text, style) => html("span", { class: `badge ${style}` }, text);
const stateBadge = (state) => badge(state.replace("_", " "), STYLES[state] ?? "critical");
const quiet = (text) => html("div", { class: "quiet" }, text);

function memory(value, max) {
  if (!max) return "–";
  const meter = html("meter", { value, max, high: 0.8 * max });
  return html("label", {}, `${size(value)} of ${size(max)}`, meter);
}

function nodeState(n) {
  if (n.copied_percent === undefined) return stateBadge(n.state);
  const bar = html("progress", { value: n.copied_percent, max: 100 });
  return html("label", { class: "warning" }, `copying, ${n.copied_percent} %`, bar);
}

const answers = (n) =>
  n.slow ? badge(`slow: ${duration(n.answers_us)}`, "warning") : duration(n.answers_us);

const NODE_COLUMNS = [
  ["Node", (n) => html("b", {}, n.node)],
  ["State", nodeState],
  ["Address", (n) => n.address],
  ["TEE", (n) => n.tee],
  ["Reads/s", (n) => amount(n.load.reads_per_s), "number"],
  ["Writes/s", (n) => amount(n.load.writes_per_s), "number"],
  ["Write p99", (n) => duration(n.load.write_p99_us), "number"],
  ["Answers peers in", answers, "number"],
  ["Keys", (n) => amount(n.keys), "number"],
  ["Enclave memory", (n) => memory(n.enclave_used, n.enclave_limit)],
  ["Host memory", (n) => memory(n.host_used, n.host_limit)],
];

function alarm(a) {
  const where = a.nodes.length ? ` (node ${a.nodes.join(", ")})` : "";
  return html("li", { class: `alarm ${a.severity}` }, html("b", {}, a.name), `${where}: ${a.text}`);
}

function figures(s) {
  return Object.entries({
    "Reads/s": amount(s.load.reads_per_s),
    "Writes/s": amount(s.load.writes_per_s),
    "Failed/s": amount(s.load.failed_per_s),
    "Write p99": duration(s.load.write_p99_us),
    "Keys": amount(s.keys),
    "Nodes that answer": `${s.nodes.filter((n) => n.up).length} of ${s.nodes.length}`,
  }).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value)));
}

function groups(s) {
  const up = new Set(s.nodes.filter((n) => n.up).map((n) => n.node));
  const replica = (note, style) => (n) =>
    up.has(n) ? badge(`${n}${note}`, style) : badge(`${n} silent`, "critical");
  return (s.groups ?? []).map((g, i) => html("li", {}, quiet(`group ${i}`),
    ...g.voters.map(replica("", "good")), ...g.learners.map(replica(" no vote", "notice"))));
}

function hotKeys(keys) {
  if (!keys) return quiet("Hidden. The owner can start the console with --keys.");
  if (!keys.length) return quiet("No key stands out.");
  return html("table", {}, ...rows([
    ["Key", (k) => html("code", {}, k.key)],
    ["Operations/s", (k) => amount(k.per_s), "number"],
  ], keys));
}

function auditLog(audit) {
  if (!audit?.log) return quiet(audit?.error ?? "The CAS does not answer.");
  return html("table", {}, ...rows([
    ["Entry", (e) => e.seq],
    ["Time (UTC)", (e) => e.at.replace("T", " ").replace("Z", "")],
    ["What", (e) => e.what],
    ["Who", (e) => e.who],
    ["Detail", (e) => e.detail],
  ], [...audit.log].sort((a, b) => b.seq - a.seq)));
}

function render(s) {
  document.title = `${s.cluster}: ${s.state}`;
  document.querySelector("main").hidden = false;
  show("cluster", s.cluster);
  show("state", stateBadge(s.state));
  show("advice", s.advice);
  show("updated", `epoch ${s.epoch ?? "unknown"}, as of ${clock(s.time_ms)}`);
  show("alarms", ...s.alarms.map(alarm));
  show("figures", ...figures(s));
  show("nodes", ...rows(NODE_COLUMNS, s.nodes));
  show("groups", ...groups(s));
  show("keys", hotKeys(s.hot_keys));
  show("audit", auditLog(s.audit));
  plot("throughput", s.history, [
    { name: "reads", field: "reads_per_s", style: "first" },
    { name: "writes", field: "writes_per_s", style: "second" },
    { name: "failed", field: "failed_per_s", style: "critical" },
  ], amount);
  plot("latency", s.history, [
    { name: "median", field: "write_p50_us", style: "first" },
    { name: "99th percentile", field: "write_p99_us", style: "second" },
  ], duration);
}

let state = null, paused = false;

// Returns what went wrong, or an empty text.
async function fetchState() {
  try {
    const answer = await fetch("state", {
      headers: { Authorization: `Bearer ${location.hash.slice(1)}` },
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    if (!answer.ok) return await answer.text();
    state = await answer.json();
    return "";
  } catch {
    return "'avocado console' does not answer, so this page is out of date. Is it still running?";
  }
}

async function refresh() {
  if (paused) return;
  const trouble = await fetchState();
  show("trouble", trouble);
  document.getElementById("trouble").hidden = !trouble;
  if (trouble) {
    document.title = "Avocado: out of date";
    show("state", badge("unknown", "notice"));
    show("advice");
    state = null;
  } else {
    render(state);
  }
}

const poll = () => refresh().finally(() => setTimeout(poll, POLL_MS));

document.getElementById("pause").addEventListener("click", () => {
  paused = !paused;
  show("pause", paused ? "Resume" : "Pause");
});
addEventListener("resize", () => state && render(state));
poll();

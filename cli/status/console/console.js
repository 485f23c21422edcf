// SPDX-License-Identifier: Apache-2.0
// Shows what /state says; avocado-top(1) describes its fields.
import { card, html, rows, show } from "./dom.js";
import { RESTARTS_COLUMN, age, amount, badge, duration, keyName, memory, quiet } from "./format.js";
import { clock, plot } from "./plot.js";
import { renderRedis } from "./redis.js";

const POLL_MS = 1000, PATIENCE_MS = 10000, LATE_MS = 4000, SLOTS = 1024;
const NODE_STYLES = {
  voting: "good", standby: "notice", spare: "notice", unknown: "notice",
  awaited: "warning", joining: "warning", starting: "warning", returning: "warning",
};
const VERDICTS = {
  whole: ["healthy", "good"],
  degraded: ["degraded", "warning"],
  no_majority: ["NO QUORUM: keys are not served", "critical"],
  lost: ["DATA LOST: keys are not served", "critical"],
  unknown: ["STATE UNKNOWN", "critical"],
};

function nodeState(n) {
  const percent = n.loaded_percent ?? n.copied_percent;
  if (percent === undefined) return badge(n.state.replace("_", " "), NODE_STYLES[n.state] ?? "critical");
  const bar = html("progress", { value: percent, max: 100 });
  return html("label", { class: "warning" }, `${n.state} ${percent}%`, bar);
}

const answers = (n) =>
  n.slow ? badge(`slow: ${duration(n.answers_us)}`, "warning") : duration(n.answers_us);

const disk = (n) => !n.disk || !n.live ? "–"
  : n.disk === "ok" ? "ok" : badge(n.disk.replace("_", " "), n.disk === "full" ? "critical" : "warning");

const hasLoad = (n) => n.load.reads_per_s !== null;
const NODE_COLUMNS = [
  ["Node", (n) => html("b", {}, n.node)],
  ["State", nodeState],
  RESTARTS_COLUMN,
  ["Address", (n) => n.address],
  ["Zone", (n) => n.zone || "–", "labelled", (n) => n.zone],
  ["TEE", (n) => n.tee, "detail"],
  ["Reads/s", (n) => amount(n.load.reads_per_s), "number detail", hasLoad],
  ["Writes/s", (n) => amount(n.load.writes_per_s), "number detail", hasLoad],
  ["Write p99", (n) => duration(n.load.write_p99_us), "number detail", hasLoad],
  ["Peer latency", answers, "number detail", hasLoad],
  ["Keys", (n) => amount(n.keys), "number labelled", (n) => n.host_limit],
  ["Enclave memory", (n) => memory(n.enclave_used, n.enclave_limit), "detail", (n) => n.host_limit],
  ["Host memory", (n) => memory(n.host_used, n.host_limit), "labelled", (n) => n.host_limit],
  ["Disk", disk, "labelled", (n) => n.disk],
];

function alarmText(a) {
  const named = a.nodes.length > 0 && !a.name.includes("PROTECT");
  const where = named ? ` (node${a.nodes.length > 1 ? "s" : ""} ${a.nodes.join(", ")})` : "";
  return [html("b", {}, a.name), `${where}: ${a.text}`];
}

// Every other state of protection is an alarm.
const protection = (s) =>
  s.protected ? [html("li", { class: "alarm good" }, html("b", {}, "PROTECTED"), `: ${s.protection}.`)] : [];

// An alarm that explains the state, or that its title names, goes into its banner.
function isCause(s, a) {
  if (a.name === "NO ANSWER") return s.state !== "whole";
  return a.name === "NO CAS" ? s.state === "unknown" : a === worstAlarm(s);
}

const worstAlarm = (s) => s.majority ? s.alarms.find((a) => a.name === s.pressing_alarm) : undefined;

// Lost writes are as loud as a lost majority, also once the cluster serves again.
function verdict(s) {
  const [title, style] = VERDICTS[s.state] ?? VERDICTS.unknown;
  const worst = worstAlarm(s);
  const name = worst?.name === "MEMORY" ? "MEMORY FULL" : worst?.name;
  const prefix = s.state === "whole" ? "serving" : title;
  return worst ? [`${prefix}, but ${name}`, worst.severity] : [title, style];
}

function figures(s) {
  const live = s.nodes.filter((n) => n.live).length, down = s.majority ? "" : "critical";
  const served = s.state === "unknown" ? "–" : `${Math.floor(100 - 100 * s.slots_unserved / SLOTS)}%`;
  // Gateways count each command once, whereas nodes count every attempt.
  const failed = s.load.redis_failed_per_s || s.load.failed_per_s;
  return [
    ["Keys served", served, down],
    ["Live nodes", `${live} of ${s.nodes.length}`, down || (live < s.nodes.length ? "warning" : "")],
    ["Failed/s", amount(failed), failed > 0 ? down || "warning" : ""],
    ...(s.load.redis_reads_per_s > 0 || s.load.redis_writes_per_s > 0 ? [
      ["Redis reads/s", amount(s.load.redis_reads_per_s), ""],
      ["Redis writes/s", amount(s.load.redis_writes_per_s), ""],
      ["Redis write p99", duration(s.load.redis_write_p99_us), ""],
    ] : [
      ["Reads/s", amount(s.load.reads_per_s), ""],
      ["Writes/s", amount(s.load.writes_per_s), ""],
      ["Write p99", duration(s.load.write_p99_us), ""],
    ]),
    ["Keys", amount(s.keys), "total"],
  ].map(([name, value, style]) =>
    html("div", { class: style }, html("dt", {}, name), html("dd", {}, value)));
}

const casMember = (m) => m.live ? badge(m.address, "good") : badge(`${m.address} silent`, "critical");
const casMembers = (s) =>
  s.cas_members?.length > 1 ? [html("div", { class: "badges" }, ...s.cas_members.map(casMember))] : [];

const facts = (s) => s.facts.flatMap((f) => [
  html("dt", {}, f.name),
  html("dd", { class: f.good ? "" : "warning" }, f.text, ...(f.name === "CAS" ? casMembers(s) : [])),
]);

function groups(s) {
  const up = new Set(s.nodes.filter((n) => n.live).map((n) => n.node));
  const replica = (note, style) => (n) =>
    up.has(n) ? badge(`${n}${note}`, style) : badge(`${n} silent`, "critical");
  return (s.groups ?? []).map((g, i) => html("li", {}, quiet(`group ${i}`),
    ...g.voters.map(replica("", "good")), ...g.learners.map(replica(" no vote", "notice"))));
}

function hotKeys(keys) {
  if (!keys) return quiet("To see them, start 'avocado console' with --keys, as the client 'owner'.");
  if (!keys.length) return quiet("No key stands out.");
  return html("table", {}, ...rows([
    ["Key", keyName],
    ["Database", (k) => String(k.db ?? 0), "number"],
    ["Operations/s", (k) => amount(k.per_s), "number"],
  ], keys));
}

function auditLog(audit) {
  return html("table", {}, ...rows([
    ["Entry", (e) => e.seq],
    ["Time (UTC)", (e) => e.at.replace("T", " ").replace("Z", "")],
    ["What", (e) => e.what],
    ["Who", (e) => e.who],
    ["Detail", (e) => e.detail],
  ], [...audit.log].sort((a, b) => b.seq - a.seq)));
}

function render(s) {
  const [title, style] = verdict(s);
  const has = (field) => s.history.some((h) => h.load[field] > 0);
  const notShown = [...s.not_shown];
  if (!s.audit?.log) notShown.push(`the audit log: ${s.audit?.error ?? "the CAS does not answer"}`);
  document.title = `${s.cluster}: ${title}`;
  document.querySelector("main").hidden = false;
  document.getElementById("verdict").className = `wide ${style}`;
  show("cluster", s.cluster);
  show("state", title);
  show("advice", s.advice);
  show("updated", `as of ${clock(s.time_ms)}`, html("span", {}, s.epoch ? `, epoch ${s.epoch}` : ""));
  show("causes", ...s.alarms.filter((a) => isCause(s, a)).map((a) => html("li", {}, ...alarmText(a))));
  show("alarms", ...s.alarms.filter((a) => !isCause(s, a)).map((a) =>
    html("li", { class: `alarm ${a.severity}` }, ...alarmText(a))), ...protection(s));
  show("figures", ...figures(s));
  show("nodes", ...rows(NODE_COLUMNS, s.nodes));
  show("facts", ...facts(s));
  show("not-shown", ...notShown.map((text) => html("li", {}, `Not shown: ${text}`)));
  renderRedis(s);
  card("groups", s.groups?.length > 1, (id) => show(id, ...groups(s)));
  show("keys", hotKeys(s.hot_keys));
  card("audit", s.audit?.log, (id) => show(id, auditLog(s.audit)));
  card("throughput", ["reads_per_s", "writes_per_s", "failed_per_s"].some(has), (id) => plot(id, s.history, [
    { name: "reads", field: "reads_per_s", style: "first" },
    { name: "writes", field: "writes_per_s", style: "second" },
    { name: "failed", field: "failed_per_s", style: "critical" },
  ], amount));
  card("latency", has("write_p50_us"), (id) => plot(id, s.history, [
    { name: "median", field: "write_p50_us", style: "first" },
    { name: "99th percentile", field: "write_p99_us", style: "second" },
  ], duration));
}

let state = null, paused = false;
let takenMs = null, intervalMs = 0; // The first is by the browser's clock.

// It has its own timer, because a request to a console that hangs takes long to fail.
function showAge() {
  const ms = Date.now() - takenMs;
  const isOld = takenMs !== null && (paused || ms > intervalMs + POLL_MS + LATE_MS);
  document.getElementById("age").hidden = !isOld;
  document.querySelector("main").classList.toggle("old", isOld && !paused);
  show("age", isOld ? `${paused ? "Paused" : "Out of date"}: what is shown is ${age(ms / 1000)} old` : "");
}

// Returns what went wrong, or an empty text.
async function fetchState() {
  try {
    const answer = await fetch("state", {
      headers: { Authorization: `Bearer ${location.hash.slice(1)}` },
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    if (!answer.ok) return await answer.text();
    const next = await answer.json();
    if (paused) return "";
    state = next;
    takenMs = Date.now() - state.age_ms;
    intervalMs = state.interval_ms;
    return "";
  } catch {
    return "'avocado console' does not answer, so this page is out of date. Is it still running?";
  }
}

async function refresh() {
  if (paused) return;
  const trouble = await fetchState();
  if (paused) return;
  showAge();
  show("trouble", trouble);
  document.getElementById("trouble").hidden = !trouble;
  if (trouble) {
    document.title = "Avocado: out of date";
    document.getElementById("verdict").className = "wide notice";
    show("state", "unknown");
    show("advice");
    show("causes");
    state = null;
  } else {
    render(state);
  }
}

const poll = () => refresh().finally(() => setTimeout(poll, POLL_MS));

document.getElementById("pause").addEventListener("click", () => {
  paused = !paused;
  show("pause", paused ? "Resume" : "Pause");
  showAge();
});
addEventListener("resize", () => state && render(state));
setInterval(showAge, POLL_MS);
poll();

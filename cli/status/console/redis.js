// SPDX-License-Identifier: Apache-2.0
// The Redis side: gateways, commands, users, indexes, shared keys and the slow log.
import { card, html, rows, show } from "./dom.js";
import { RESTARTS_COLUMN, age, amount, badge, duration, gauge, keyName, memory, quiet, size } from "./format.js";
import { dateAndClock, plot } from "./plot.js";

const code = (text) => text === undefined ? "–" : html("code", {}, text);
const commandName = (c) => code(c.command?.replace("|", " ").toUpperCase());
const warned = (text, isBad) => isBad ? html("b", { class: "warning" }, text) : text;
const perSecond = (value) => warned(amount(value), value > 0);

function gatewayState(g) {
  if (g.silent) return badge(g.silent_s ? `silent for ${age(g.silent_s)}` : "silent", "critical");
  if (g.overloaded_per_s > 0) return badge("overloaded", "warning");
  return badge(g.executed_for_others_per_s > 0 ? "executor" : "serving", "good");
}

// Only the second line is vouched for by the CAS.
const gatewayName = (g) => html("div", {}, html("b", {}, g.name),
  quiet(g.tee ? `${g.reporter}, attested: ${g.tee}` : g.reporter ?? ""));

const connections = (g) =>
  gauge(`${amount(g.connections)} of ${amount(g.connections_limit)}`, g.connections, g.connections_limit);

// A queue may be empty at the moment of the report, although clients have waited since the last.
function queues(g) {
  if (g.silent) return "–";
  const lines = [["memory", g.waiting_for_memory], ["requests", g.waiting_for_slots], ["scripts or scans", g.waiting_for_fibers]]
    .filter(([, n]) => n > 0).map(([what, n]) => `${amount(n)} for ${what}`);
  if (g.queue_ms_per_s > 0) lines.push(`${duration(1000 * g.queue_ms_per_s)} per second`);
  return lines.length ? html("div", { class: "warning" }, ...lines.map((line) => html("div", {}, line))) : "none";
}

const GATEWAY_COLUMNS = [
  ["Gateway", gatewayName, "name"],
  ["State", gatewayState],
  RESTARTS_COLUMN,
  ["Commands/s", (g) => amount(g.commands_per_s), "number"],
  ["Errors/s", (g) => perSecond(g.errors_per_s), "number"],
  ["Read p99", (g) => duration(g.read_p99_us), "number"],
  ["Write p99", (g) => duration(g.write_p99_us), "number"],
  ["Processor", (g) => typeof g.cpu_percent === "number" ? `${g.cpu_percent}%` : "–", "number"],
  ["Connections", connections],
  ["Memory", (g) => memory(g.buffer_bytes, g.buffer_limit)],
  ["Waiting", queues],
];

const COMMAND_COLUMNS = [
  ["Command", commandName],
  ["Calls/s", (c) => amount(c.per_s), "number"],
  ["Errors/s", (c) => perSecond(c.errors_per_s), "number"],
  ["Median", (c) => duration(c.p50_us), "number"],
  ["p99", (c) => duration(c.p99_us), "number"],
  ["Calls", (c) => amount(c.calls), "number"],
];

const USER_COLUMNS = [
  ["User", (u) => u.user === "(none)" ? quiet("not logged in") : u.user],
  ["Connections", (u) => amount(u.connections), "number"],
  ["Memory", (u) => size(u.buffer_bytes), "number"],
];

const INDEX_COLUMNS = [
  ["Index", (i) => code(i.index)],
  ["User", (i) => i.user],
  ["Documents", (i) => amount(i.documents), "number"],
  ["Copies", (i) => amount(i.copies), "number"],
  ["Memory", (i) => size(i.bytes), "number"],
];

const FORWARDING_COLUMNS = [
  ["Gateway", (f) => f.gateway],
  ["User", (f) => f.user],
  ["Executor", (f) => f.executor ?? quiet("one that does not report")],
  ["Forwarded/s", (f) => amount(f.per_s), "number"],
];

function slowCommand(e) {
  const part = (q) => q.command === undefined ? [`${q.calls} more`]
    : [commandName(q), q.calls > 1 ? ` ×${q.calls}` : ""];
  return html("span", {}, commandName(e), ...(e.queued ?? []).flatMap((q, i) => [i ? ", " : " of ", ...part(q)]));
}

const SLOW_COLUMNS = [
  ["Time", (e) => dateAndClock(e.time_ms), "time"],
  ["Duration", (e) => duration(e.duration_us), "number"],
  ["Command", slowCommand],
  ["Database", (e) => String(e.db ?? "–"), "number"],
  ["User", (e) => e.user],
  ["Client", (e) => e.peer],
  ["Gateway", (e) => e.gateway],
];

const table = (id, columns, items) =>
  card(id, items?.length, () => show(id, html("table", {}, ...rows(columns, items))));

export function renderRedis(s) {
  const withKey = (columns, title) => s.hot_keys ? [...columns, [title, keyName, "key"]] : columns;
  table("gateways", GATEWAY_COLUMNS, s.redis?.gateways);
  table("commands", COMMAND_COLUMNS, s.redis?.commands);
  table("users", USER_COLUMNS, s.redis?.users);
  table("indexes", INDEX_COLUMNS, s.redis?.indexes);
  table("forwarding", withKey(FORWARDING_COLUMNS, "Latest key"), s.redis?.forwarding);
  table("slowlog", withKey(SLOW_COLUMNS, "First key"), s.redis?.slowlog);
  card("redis-rate", s.history.some((h) => h.load.redis_commands_per_s > 0), (id) => plot(id, s.history, [
    { name: "commands", field: "redis_commands_per_s", style: "first" },
    { name: "errors", field: "redis_errors_per_s", style: "critical" },
  ], amount));
}

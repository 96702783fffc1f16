// Who does what: the proxies, the limits, the busiest users and prefixes, the clients and the recent slow requests of the whole cluster.

import { call } from "./api.js";
import { badge, button, byId, empty, failure, fill, h, loading, meter, table } from "./dom.js";
import { asOfNow, counted, duration, milliseconds, number, size, visible } from "./format.js";

// One sample on request: sampling costs the members a little, and rows that move are hard to read.
export async function showActivity() {
  const [status, body] = [h("span.muted"), h("div", loading("Measuring for one second"))];
  fill(byId("activity-view"), h("div.bar", h("h2", "Activity"), status, h("span.spacer"), button("Refresh", showActivity)), body);
  try {
    const report = await call("activity");
    fill(status, asOfNow());
    fill(body,
      report.unanswered.map(({ member, reason }) => h("p.notice.bad", visible(`No report from ${member}: ${reason}`))),
      report.answered && [proxies(report), limits(report), users(report), prefixes(report), slowRequests(report), clients(report)]);
  } catch (error) {
    fill(body, failure("Cannot measure the activity", error, showActivity));
  }
}

const code = (text) => text && h("code", visible(text));
const rate = (count, bytes) => (count ? [number(count), h("small", `${size(bytes)}/s`)] : "0");
const who = (row) => [code(row.address), (row.user || row.certificate) && h("small", visible(row.user || row.certificate))];

function section(title, titles, rows, otherwise) {
  return h("section.card", h("h2", title), rows.length ? table(titles, rows) : empty(otherwise));
}

function proxies(report) {
  const counts = Object.entries(report.proxy_counts).filter(([, count]) => count > 0).map(([state, count]) => `${number(count)} ${state}`);
  const rows = report.proxies.map((row) => [
    [code(row.name), h("small", visible(row.host))],
    [badge(row.state, row.state === "old" ? "warn" : "bad"), h("small", `for ${duration(row.seconds)}`)],
    visible(row.version),
    visible(row.zone),
    visible(row.members.join(", ")),
    visible(row.problem),
  ]);
  const titles = ["Proxy", "State", "Version", "Zone", "Seen by", "Problem"];
  return counts.length > 0 && section(`Proxies: ${counts.join(", ")}`, titles, rows, "No proxy is unhealthy, old or recently gone.");
}

function limits(report) {
  const rows = report.limits.map(({ subject, kind, limit, used, members }) => {
    const text = kind.includes("bytes") ? size : (value) => number(value) + (kind === "lease-ttl" ? " s" : "");
    const use = used === null ? "Measuring" : [text(used), h("span.muted", ` of ${text(limit)}`), meter(used / limit, used > 0.9 * limit ? "bad" : "accent")];
    return [code(subject), kind, use, visible(members.join(", "))];
  });
  return rows.length > 0 && section("Limits", ["User or prefix", "Limit", "Used", "Enforced by"], rows);
}

function users(report) {
  const rows = report.users.map((row) => [
    code(row.user),
    [number(row.requests_per_second), row.refused_per_second > 0 && [" ", badge(`${number(row.refused_per_second)} refused`, "warn")]],
    [`${size(row.received_bytes_per_second)} in`, h("small", `${size(row.sent_bytes_per_second)} out`)],
    rate(row.writes_per_second, row.written_bytes_per_second),
    row.watchers ? number(row.watchers) : null,
  ]);
  return section("Busiest users", ["User", "Requests per second", "Bytes per second", "Writes per second", "Watches"], rows, "No user made a request.");
}

function prefixes(report) {
  const rows = report.prefixes.map((row) => [
    row.prefix === null ? "Other prefixes" : code(`${row.prefix}*`),
    rate(row.reads_per_second, row.read_bytes_per_second),
    rate(row.writes_per_second, row.written_bytes_per_second),
    code(row.client),
  ]);
  return section("Busiest prefixes", ["Prefix", "Reads per second", "Writes per second", "Busiest client"], rows, "No key was read or written.");
}

function slowRequests(report) {
  const rows = report.slow.map((row) => [
    [`${row.time.slice(0, 19)}Z`, h("small", visible(row.member))],
    who(row),
    [row.method, row.result !== "OK" && [" ", badge(row.result, "bad")], h("small", code(row.request))],
    [milliseconds(row.seconds), Object.entries(row.stages).filter(([, seconds]) => seconds >= row.seconds / 50)
      .map(([name, seconds]) => h("small", `${name} ${milliseconds(seconds)}`))],
    [`${size(row.request_bytes)} in`, h("small", `${size(row.response_bytes)} out`)],
  ]);
  const none = `No request has taken longer than ${milliseconds(report.threshold_seconds)}.`;
  return section("Slow requests", ["Time", "Client", "Request", "Took", "Size"], rows, none);
}

function clients(report) {
  const rows = report.clients.map(({ watched = [], leases = [], ...row }) => [
    [who(row), row.closed_connections > 0 && h("small", counted(row.closed_connections, "closed connection")),
      row.throttled && badge(row.throttled, "warn")],
    visible(row.member),
    [number(row.requests_per_second), row.prefix !== null && h("small", code(`${row.prefix}*`))],
    [`${size(row.received_bytes_per_second)} in`, h("small", `${size(row.sent_bytes_per_second)} out`)],
    row.watchers ? [number(row.watchers), watched.slice(0, 3).map((range) => h("small", code(range)))] : null,
    leases.length > 1 ? `${leases.length}${row.more_leases ? "+" : ""}` : code(leases[0]),
  ]);
  const title = report.connections > rows.length ? `The busiest of ${counted(report.connections, "connection")}` : "Clients";
  return section(title, ["Client", "Member", "Requests per second", "Bytes per second", "Watchers", "Leases"], rows, "No client is connected.");
}

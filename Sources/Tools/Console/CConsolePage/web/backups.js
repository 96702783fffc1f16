// This host's services: the timeline of backups, and the proxy.

import { call, repeat } from "./api.js";
import { badge, byId, empty, failure, fill, h, loading, refill, table } from "./dom.js";
import { counted, duration, milliseconds, number, size, timestamp } from "./format.js";

function poll(name, interval, draw) {
  fill(byId(name), loading());
  repeat(interval, async () => refill(byId(name), await call(name).then(draw, (error) => failure("Unavailable", error))));
}

// Listing a bucket costs requests, so backups are read less often.
export const startBackups = () => poll("backups", 60000, drawBackups);
export const startProxy = () => poll("proxy", 5000, drawProxy);

function drawBackups(overview) {
  if (!overview) return empty("This host takes no backups. Use ", h("code", "--backups URL"), " to show another location.");
  const { backups, location, total } = overview;
  const corrupt = overview.unreadable.map((name) => h("p.notice.bad", `${name} is unreadable: quorate backup list shows why.`));
  if (!backups.length) return [corrupt, empty(`There are no backups in ${location}.`)];
  const now = Math.max(Date.now() / 1000, ...backups.map(({ end }) => end));
  const newest = Math.max(...backups.map(({ end }) => end));
  const span = Math.max(1, now - backups[0].start);
  const percent = (seconds) => `${(100 * seconds) / span}%`;
  const clusters = [...new Set(backups.map(({ cluster }) => cluster))];
  const track = (cluster) => {
    const own = backups.filter((backup) => backup.cluster === cluster);
    const left = (backup) => percent(backup.start - (now - span));
    return [
      clusters.length > 1 && h("small", `Cluster ${cluster} ${own.at(-1).clusterName}`),
      h("div.timeline", { role: "img", "aria-label": `${counted(own.length, "full backup")}, listed below` },
        own.map((backup) => h("span.range", {
          title: `${timestamp(backup.start)} to ${timestamp(backup.end)}`,
          style: { left: left(backup), width: percent(backup.end - backup.start) },
        })),
        own.map((backup) => h(`span.full.${backup.missing ? "bad" : "good"}`, { title: backup.id, style: { left: left(backup) } }))),
    ];
  };
  const rows = backups.toReversed().map((backup) => [
    [timestamp(backup.start), h("small", backup.id, backup.name && ` · ${backup.name}`)],
    backup.last > backup.first ? `${backup.first} to ${backup.last}` : backup.first,
    size(backup.bytes),
    backup.missing ? badge(`Missing ${backup.missing}`, "bad") : backup.verified ? badge("Verified", "good") : badge("Not verified", "warn"),
  ]);
  return [
    corrupt,
    h("p", "Restorable up to ", h("b", timestamp(newest)),
      h("small", `${counted(total, "full backup")} in ${location}`)),
    clusters.map(track),
    h("div.axis", h("span", `${duration(span)} ago`), h("span", "● full backup  ▬ any point in time"), h("span", "now")),
    h("div.short", table(["Full backup", "Revisions", "Size", "State"], rows)),
  ];
}

function drawProxy(proxy) {
  if (!proxy) return empty("No proxy is configured on this host. Use ", h("code", "--proxy-url URL"), " to show one.");
  const rows = proxy.endpoints.map((endpoint) => [
    [String(endpoint.endpoint), endpoint.zone && h("small", `Zone ${endpoint.zone}`)],
    [
      badge(String(endpoint.state), endpoint.state === "serving" ? "good" : "bad"),
      endpoint.problem && h("small.problem", String(endpoint.problem)),
    ],
    endpoint.probe_latency_ms ? milliseconds(endpoint.probe_latency_ms / 1000) : null,
    number(endpoint.succeeded ?? 0),
    number(endpoint.failed ?? 0),
  ]);
  return [
    h("p", proxy.serving ? badge("Serving", "good") : badge("Not serving", "bad"),
      h("span.muted", ` Mode ${proxy.mode}`, proxy.zone && ` · zone ${proxy.zone}`)),
    table(["Endpoint", "State", "Probe", "Succeeded", "Failed"], rows),
  ];
}

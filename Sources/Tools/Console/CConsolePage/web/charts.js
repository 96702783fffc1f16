// Small line charts, one line per member, from the reports that this page has received.

import { byId, fill, h, svg } from "./dom.js";
import { duration, milliseconds, number, size } from "./format.js";

const [SHORTEST_SECONDS, LONGEST_SECONDS] = [30, 300];
const [WIDTH, HEIGHT] = [300, 72];
let samples = [];

/** Null if the counter is missing, or was reset by a restart. */
function increase(before, after, name) {
  const [first, last] = [before?.counters?.[name] ?? null, after.counters?.[name] ?? null];
  return first === null || last === null || last < first ? null : last - first;
}

function mean(before, after, name) {
  const [sum, count] = [increase(before, after, `${name}Sum`), increase(before, after, `${name}Count`)];
  return sum !== null && count ? sum / count : null;
}

export function drawCharts(cluster) {
  const previous = samples.at(-1);
  const points = new Map(cluster.members.map((member) => {
    const before = previous?.points.get(member.id)?.member;
    const requests = increase(before, member, "requests");
    return [member.id, {
      member,
      requests: requests === null || cluster.time <= previous.time ? null : requests / (cluster.time - previous.time),
      latency: mean(before, member, "latency"),
      roundTrip: member.roundTrip,
      fsync: mean(before, member, "fsync"),
      size: member.size,
    }];
  }));
  samples = [...samples.filter(({ time }) => time > cluster.time - LONGEST_SECONDS), { time: cluster.time, points }];

  const hasLatency = cluster.members.some((member) => member.counters?.latencyCount);
  fill(byId("charts"),
    chart(cluster, "Requests per member", "requests", (rate) => `${number(rate)}/s`),
    hasLatency
      ? chart(cluster, "Request latency", "latency", milliseconds)
      : chart(cluster, "Status latency", "roundTrip", milliseconds),
    chart(cluster, "WAL fsync", "fsync", milliseconds),
    chart(cluster, "Database size", "size", size));
}

/** The headline figure is the highest current value of a member. */
function chart(cluster, title, name, format) {
  const series = cluster.members.map(({ id }) => samples.map(({ points }) => points.get(id)?.[name] ?? null));
  const known = series.flat().filter((value) => value !== null);
  const current = series.map((values) => values.at(-1)).filter((value) => value !== null);
  const peak = Math.max(0, ...known);
  const span = Math.max(SHORTEST_SECONDS, cluster.time - samples[0].time);
  const x = (index) => WIDTH * (1 - (cluster.time - samples[index].time) / span);
  const y = (value) => HEIGHT - 2 - (peak ? ((HEIGHT - 8) * value) / peak : 0);
  // A missing value interrupts the line, and "h0" draws a lone value as a dot.
  const path = (values) =>
    values.map((value, index) => (value === null ? "" : `${(values[index - 1] ?? null) === null ? "M" : "L"}${x(index)} ${y(value)}h0`));
  const lines = series.map((values, index) =>
    svg("path", { d: path(values).join(""), class: `series-${index % 7}` }, svg("title", {}, cluster.members[index].name)));
  const hasMetrics = cluster.members.some((member) => member.counters);
  const note = known.length ? `peak ${format(peak)}` : hasMetrics ? "no activity yet" : "needs access to /metrics";
  return h("figure.card.chart",
    h("figcaption", h("h2", title), h("strong", current.length ? format(Math.max(...current)) : "–")),
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": `${title}, ${note}` }, lines),
    h("div.axis", h("span", `last ${duration(span)}`), h("span", note)));
}

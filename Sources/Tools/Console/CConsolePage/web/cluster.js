// The summary and the table of members.

import { STALE_MILLISECONDS, call, repeat } from "./api.js";
import { drawCharts } from "./charts.js";
import { badge, byId, empty, fill, h, loading, meter, refill, table } from "./dom.js";
import { counted, duration, number, size, timestamp, visible } from "./format.js";

const CERTIFICATE_WARNING_SECONDS = 30 * 86400;
const VERDICT_TITLES = { full: "Full", "read-only": "Read-only", "stale-reads": "Stalled", unavailable: "Unavailable" };

export function startCluster() {
  fill(byId("members"), loading());
  let [reportedAt, hasLoaded, problem] = [Date.now(), false, null];
  function checkAge() {
    const age = Date.now() - reportedAt;
    if (!problem && age < STALE_MILLISECONDS) return;
    document.title = `${document.hidden ? "Paused" : "No data"} · Quorate console`;
    document.body.classList.add("stale");
    refill(byId("banner"), h("p.notice.bad",
      problem ? `Cannot query the cluster: ${problem}. Retrying.` : "Waiting for a report from the console.",
      hasLoaded && ` The last report is from ${new Date(reportedAt).toLocaleString("en-GB")}, so this page may be out of date.`));
    refill(byId("summary"), tile("Status", "Unknown", "No current report", "bad"));
    if (!hasLoaded) refill(byId("members"), empty("No member has responded yet."));
  }
  setInterval(checkAge, 1000);
  document.addEventListener("visibilitychange", checkAge);
  repeat(2000, async () => {
    try {
      draw(await call("cluster"));
      [reportedAt, hasLoaded, problem] = [Date.now(), true, null];
      document.body.classList.remove("stale");
    } catch (error) {
      problem = error.message;
      checkAge();
    }
  });
}

const tile = (title, value, note, tone = "plain") =>
  h("div.card.tile", h("h2", title), h(`strong.${tone}`, value), h("span.muted", note));

function draw(cluster) {
  const { members, quorum, tolerance, voters } = cluster;
  const healthy = members.filter((member) => !member.problems.length).length;
  const responding = members.filter((member) => member.responds && member.role !== "learner").length;
  const isListed = cluster.id !== null;
  const needed = Math.floor(voters / 2) + 1;
  let [state, kind] = healthy === members.length ? ["Healthy", "good"] : ["Degraded", "warn"];
  if (cluster.verdict in VERDICT_TITLES) [state, kind] = [VERDICT_TITLES[cluster.verdict], "bad"];
  if (!quorum) [state, kind] = [members.some((member) => member.responds) ? "No quorum" : "Unreachable", "bad"];
  document.title = `${state} · Quorate console`;

  refill(byId("banner"),
    state === "Unreachable" && h("p.notice.bad", "No member responds. The table shows the last known membership."),
    state === "No quorum" && h("p.notice.bad",
      "The cluster has no leader",
      isListed
        ? `: ${responding} of ${voters} voters respond, and a quorum is ${needed}. Writes fail, and keys may be out of date.`
        : ", and its member list cannot be read. The table shows the configured endpoints."),
    cluster.verdict === "full" && h("p.notice.bad",
      "The database has reached its quota (NOSPACE), and every member refuses writes. Compact it, or delete keys."),
    cluster.criticalZones.length > 0 && h("p.notice.warn", `Losing zone ${cluster.criticalZones.join(" or ")} would lose the quorum.`),
    cluster.historyWarning && h("p.notice.warn", `The ${cluster.historyWarning}.`));

  refill(byId("summary"),
    tile("Status", state, `${healthy} of ${counted(members.length, "member")} healthy; ${cluster.verdictText}`, kind),
    tile("Failure tolerance", quorum ? `${tolerance} more may fail` : "None",
      isListed && `Quorum is ${needed} of ${counted(voters, "voter")}`, quorum && !tolerance ? "warn" : "plain"),
    tile("Leader", visible(members.find((member) => member.role === "leader")?.name ?? (quorum ? "Unknown" : "None")),
      isListed && `Cluster ${cluster.id}`),
    tile("Revision", cluster.revision === null ? "–" : number(cluster.revision), "Newest on any member"));

  const titles = ["Member", "Role", "Zone", "Software", "Lag", "Database", "Alarms", "Certificate", "Health"];
  refill(byId("members"), table(titles, members.map((member, index) => row(member, index, cluster))));
  drawCharts(cluster);
}

function row(member, index, cluster) {
  const name = h("div", { title: cluster.id !== null && `ID ${member.id}` },
    h(`span.swatch.series-${index % 7}`), h("b", visible(member.name || member.id)), h("small", member.urls.join(", ")));
  const health = member.problems.length
    ? [badge(member.responds ? "Unhealthy" : "Down", "bad"), member.problems.map((problem) => h("small.problem", problem))]
    : badge("Healthy", "good");
  return [
    name,
    badge(member.role, member.role === "leader" ? "accent" : "neutral"),
    member.zone || null,
    software(member),
    member.lag === null ? null : h("span", { title: "Entries not yet applied" }, number(member.lag)),
    database(member),
    member.alarms.length ? member.alarms.map((alarm) => badge(alarm, "bad")) : member.version ? "None" : null,
    certificate(member.certificateExpiry, cluster.time),
    health,
  ];
}

/** Quorate's status has the version of etcd that it is compatible with. */
function software({ software, version }) {
  if (software === "etcd") return `etcd ${version}`;
  return software || version ? [software ?? "Unknown", version && h("small", `API ${version}`)] : null;
}

function database(member) {
  if (member.size === null) return null;
  if (!(member.quota > 0)) return size(member.size);
  const used = member.used ?? member.size;
  const share = used / member.quota;
  return [
    size(used), h("span.muted", ` of ${size(member.quota)}`), meter(share, share > 0.8 ? "bad" : "accent"),
    member.size - used > member.quota / 100 && h("small", `${size(member.size)} with free pages`),
  ];
}

function certificate(expiry, now) {
  if (expiry === null) return null;
  const text = expiry < now ? "Expired" : `${duration(expiry - now)} left`;
  const isSoon = expiry - now < CERTIFICATE_WARNING_SECONDS;
  return h("span", { title: timestamp(expiry) }, isSoon ? badge(text, expiry < now ? "bad" : "warn") : text);
}

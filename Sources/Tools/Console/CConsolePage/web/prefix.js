// One prefix: the space that its directories take, its live changes, and its deletion.

import { call, changes, settings } from "./api.js";
import { badge, button, dialog, empty, failure, fill, h, keyLink, loading, meter, request, table, toast } from "./dom.js";
import { asOfNow, bytesText, counted, number, size } from "./format.js";

const MOST_EVENTS = 100;
const MOST_ROWS = 30;

export function showPrefix(pane, prefix, signal) {
  const notice = h("div");
  const remove = () => deletePrefix(prefix, notice);
  fill(pane,
    h("div.bar", h("h2.path", prefix ? bytesText(prefix) : "All keys"), h("span.spacer"),
      settings.write && prefix && button("Delete prefix", remove, "danger")),
    notice,
    task("Space", "Measure", "Shows which prefixes take the space. This reads every key and value here once.", measure, prefix, signal),
    task("Live changes", "Watch", "Shows keys as they are created, changed and deleted.", watch, prefix, signal));
}

/** A section whose work loads the cluster, and therefore runs only on request. */
function task(title, verb, description, work, prefix, paneSignal) {
  const [status, problem, body] = [h("span.muted"), h("div"), h("div", h("p.muted", description))];
  let running = null;
  const toggle = button(verb, async () => {
    if (running) return running.abort();
    running = new AbortController();
    toggle.textContent = "Stop";
    fill(problem);
    fill(body);
    try {
      await work(prefix, status, body, AbortSignal.any([paneSignal, running.signal]));
    } catch (error) {
      fill(status, "Stopped");
      if (!running.signal.aborted) fill(problem, failure(`Cannot ${verb.toLowerCase()}`, error));
    }
    running = null;
    toggle.textContent = verb;
  });
  return h("section.task", { "aria-label": title }, h("div.bar", h("h3", title), status, h("span.spacer"), toggle), problem, body);
}

async function measure(prefix, status, body, signal) {
  const sums = new Map();
  const total = { bytes: 0, keys: 0 };
  fill(status, "Reading…");
  for (let from = ""; from !== null; ) {
    const page = await call("usage", { prefix: btoa(prefix), from }, signal);
    for (const row of page.rows) {
      if (!sums.has(row.prefix)) sums.set(row.prefix, { path: atob(row.prefix), bytes: 0, keys: 0 });
      for (const sum of [sums.get(row.prefix), total]) {
        sum.bytes += row.bytes;
        sum.keys += row.keys;
      }
    }
    from = page.next;
    fill(status, `${size(total.bytes)} in ${counted(total.keys, "key")}`, page.readable && " that you may read",
      from === null ? `, ${asOfNow()}` : " so far…");
    const rows = [...sums.values()].sort((a, b) => b.bytes - a.bytes).slice(0, MOST_ROWS).map(({ path, bytes, keys }) => [
      path === prefix ? h("span.muted", "Keys directly here") : keyLink(path, true),
      number(keys),
      size(bytes),
      [`${Math.round((100 * bytes) / total.bytes)}%`, meter(bytes / total.bytes)],
    ]);
    fill(body,
      rows.length ? table(["Prefix", "Keys", "Size", "Share"], rows) : empty("There are no keys here."),
      sums.size > MOST_ROWS && h("p.muted", `The largest ${MOST_ROWS} of ${number(sums.size)} prefixes are shown.`));
  }
}

async function watch(prefix, status, body, signal) {
  const kinds = { created: "good", changed: "accent", deleted: "bad" };
  const titles = ["Revision", "Event", "Key", "Size"];
  const events = table(titles, []);
  const rows = events.querySelector("tbody");
  let total = 0;
  fill(body, loading("Waiting for changes"));
  try {
    for await (const batch of changes({ prefix: btoa(prefix) }, signal)) {
      total += batch.count;
      fill(status, batch.watching ? badge("Live", "good") : badge("Not live", "warn"), ` ${counted(total, "change")}`,
        total > MOST_EVENTS && `, newest ${MOST_EVENTS} shown`);
      const added = batch.events.toReversed().map(({ revision, type, key, bytes }) =>
        [revision, badge(type, kinds[type]), keyLink(atob(key)), type === "deleted" ? null : size(bytes)]);
      rows.prepend(...table(titles, added).querySelectorAll("tbody tr"));
      while (rows.children.length > MOST_EVENTS) rows.lastChild.remove();
      if (total && !events.isConnected) fill(body, events);
    }
  } finally {
    if (!total) fill(body, empty("No changes were seen."));
  }
}

async function deletePrefix(prefix, notice) {
  fill(notice, loading("Counting keys"));
  try {
    const { count, revision } = await call("count", { prefix: btoa(prefix) });
    if (!notice.isConnected) return;
    fill(notice, !count && h("p.notice.warn", "There are no keys to delete."));
    if (!count) return;
    const note = h("p", "This deletes every key that starts with ", h("code", bytesText(prefix)),
      `. Nothing is deleted if a key here was created or changed after revision ${revision}.`);
    dialog(`Delete ${counted(count, "key")}?`, note, "Delete", "danger", async () => {
      const { deleted } = await call("delete-prefix", { prefix: btoa(prefix), revision });
      toast(`Deleted ${counted(deleted, "key")}`);
      request("prefix-deleted");
    });
  } catch (error) {
    fill(notice, failure("Cannot count the keys", error));
  }
}

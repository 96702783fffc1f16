// The leases of the cluster, a page at a time, and the keys attached to each.

import { call } from "./api.js";
import { button, byId, empty, failure, fill, h, keyLink, loading, meter, table } from "./dom.js";
import { asOfNow, counted, duration } from "./format.js";

export async function showLeases(from = null) {
  const [status, body] = [h("span.muted"), h("div", loading())];
  const bar = h("div.bar", h("h2", "Leases"), status, h("span.spacer"), button("Refresh", () => showLeases(from)));
  fill(byId("leases-view"), bar, body);
  try {
    const { leases, total, next } = await call("leases", { from });
    const rows = leases.map(({ id, ttl, granted }) => [
      h("code", id),
      ttl < 0 ? "Expired" : [duration(ttl), meter(ttl / granted)],
      ttl < 0 ? null : duration(granted),
      attachedKeys(id),
    ]);
    fill(status, total > 0 && `${leases.length} of ${counted(total, "lease")}, `, asOfNow());
    fill(body,
      rows.length ? table(["Lease", "Time left", "Granted for", "Keys"], rows) : empty("There are no leases."),
      h("div.bar.end", from && button("First page", () => showLeases()), next && button("Next page", () => showLeases(next))));
  } catch (error) {
    fill(body, failure("Cannot list the leases", error, () => showLeases(from)));
  }
}

function attachedKeys(id) {
  const node = h("div", button("Show keys", load));
  async function load() {
    try {
      const { keys, keyCount } = await call("lease", { id, keys: true });
      fill(node, keys.map((key) => h("div", keyLink(atob(key)))),
        !keyCount && "None", keyCount > keys.length && h("small", `and ${keyCount - keys.length} more`));
      node.querySelector("button")?.focus();
    } catch (error) {
      fill(node, failure("Cannot list the keys", error, load));
    }
  }
  return node;
}

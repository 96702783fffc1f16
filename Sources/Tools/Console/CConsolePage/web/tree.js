// The tree of keys, which loads one level at a time, and the choice of what the detail pane shows.

import { call, settings } from "./api.js";
import { button, byId, empty, failure, fill, h, keyLink, loading, refill } from "./dom.js";
import { asOfNow, bytesText, encode, fragmentOf } from "./format.js";
import { createKey, showKey } from "./key.js";
import { showPrefix } from "./prefix.js";

const PAGE_ENTRIES = 200;
const tree = byId("tree");
const search = byId("search").querySelector("input");
const expanded = new Set();
const listedAt = h("small");
let root = "";
let selected = null;
let treeLoads;
let detailLoads;

const isSelected = (entry) => entry.key === selected?.key && entry.directory === selected.directory;

/** Shows the key or prefix that the URL names, and expands the directories above it. */
export function showKeys(entry) {
  if (isSelected(entry)) return;
  if (!selected) {
    fill(byId("tree-actions"),
      button("Overview", () => select({ key: root, directory: true })),
      button("Refresh", reload),
      settings.write && button("New key", () => createKey(selected.directory ? selected.key : selected.key.replace(/[^/]*$/, ""))),
      listedAt);
  }
  if (!entry.key.startsWith(root)) root = search.value = "";
  for (const slash of entry.key.matchAll(/\//g)) expanded.add(entry.key.slice(0, slash.index + 1));
  show(entry);
  reload();
}

function reload() {
  treeLoads?.abort();
  treeLoads = new AbortController();
  fill(tree);
  loadPage(tree, root, "");
}

/** Each selection is an entry of the browser's history. */
function select(entry, item = null) {
  if (!isSelected(entry)) history.pushState(null, "", fragmentOf(entry));
  show(entry, item);
}

function show(entry, item = null) {
  selected = entry;
  byId("keys-link").hash = fragmentOf(entry);
  for (const other of tree.querySelectorAll('[aria-selected="true"]')) other.ariaSelected = "false";
  if (item) item.ariaSelected = "true";
  detailLoads?.abort();
  detailLoads = new AbortController();
  const pane = h("div");
  fill(byId("detail"), pane);
  (entry.directory ? showPrefix : showKey)(pane, entry.key, detailLoads.signal);
}

/** Appends entries to a list. The server returns early from slow scans, so a page can take several calls. */
async function loadPage(list, prefix, from) {
  const { signal } = treeLoads;
  const status = h("li", { role: "none" }, loading());
  list.append(status);
  const again = () => {
    const last = status.previousElementSibling ?? list.closest("li");
    status.remove();
    if (last) focus(last);
    loadPage(list, prefix, from);
  };
  try {
    for (let count = 0; from !== null && count < PAGE_ENTRIES && list.isConnected; ) {
      const page = await call("level", { prefix: btoa(prefix), from }, signal);
      if (list === tree) describe(page.readable);
      const items = page.entries.map(({ key, directory }) => treeItem({ key: atob(key), directory }, prefix));
      status.before(...items);
      for (const item of items) if (item.ariaExpanded && expanded.has(item.entry.key)) expand(item, true);
      if (!tree.querySelector('[tabindex="0"]') && items.length) items[0].tabIndex = 0;
      count += items.length;
      from = page.next;
    }
    if (from !== null) {
      status.role = "treeitem";
      status.tabIndex = -1;
      status.activate = again;
      fill(status, h("div.row.more", "Show more"));
    } else if (list.children.length > 1) status.remove();
    else if (byId("readable").hasChildNodes()) fill(status, empty("There are no keys here that you may read."));
    else fill(status, empty(prefix ? `No key starts with ${bytesText(prefix)}` : "The cluster has no keys."));
  } catch (error) {
    if (!signal.aborted) fill(status, failure("Cannot list the keys", error, again));
  }
}

/** `readable` lists the user's ranges if the tree leaves out the keys of others. */
function describe(readable) {
  const range = ({ key, prefix, from, to }) => {
    if (!from) return [h("span.muted", key ? "key " : "prefix "), keyLink(atob(key ?? prefix), !key)];
    return h("code", `from ${bytesText(atob(from))}`, to && ` to before ${bytesText(atob(to))}`);
  };
  fill(listedAt, asOfNow());
  refill(byId("readable"), readable && [
    h("small", readable.length ? "You may read only:" : "Your roles allow reading no key."),
    readable.map((each) => h("div", range(each))),
  ]);
}

function treeItem(entry, prefix) {
  // Names begin after the last slash of the prefix, so a search for part of a name shows the whole name.
  const name = bytesText(entry.key.slice(prefix.lastIndexOf("/") + 1) || entry.key);
  const item = h("li", { role: "treeitem", tabindex: -1, "aria-label": name, "aria-selected": String(isSelected(entry)) },
    h("div.row", { title: bytesText(entry.key) }, name));
  if (entry.directory) item.ariaExpanded = "false";
  item.entry = entry;
  item.activate = () => {
    if (entry.directory) expand(item, item.ariaExpanded === "false");
    select(entry, item);
    // In a narrow window the details are below the tree.
    if (!entry.directory) byId("detail").scrollIntoView({ block: "nearest" });
  };
  return item;
}

function expand(item, isOpen) {
  item.ariaExpanded = String(isOpen);
  item.querySelector("ul")?.remove();
  if (!isOpen) return expanded.delete(item.entry.key);
  expanded.add(item.entry.key);
  loadPage(item.appendChild(h("ul", { role: "group" })), item.entry.key, "");
}

/** The tree is one tab stop. */
function focus(item) {
  if (!item) return;
  for (const other of tree.querySelectorAll('[tabindex="0"]')) other.tabIndex = -1;
  item.tabIndex = 0;
  item.focus({ preventScroll: true });
  item.firstChild.scrollIntoView({ block: "nearest" });
}

tree.addEventListener("click", ({ target }) => {
  const item = target.closest(".row")?.parentElement;
  focus(item);
  item?.activate();
});

tree.addEventListener("keydown", (event) => {
  const item = event.target;
  const items = [...tree.querySelectorAll('[role="treeitem"]')];
  const index = items.indexOf(item);
  const action = {
    ArrowDown: () => focus(items[index + 1]),
    ArrowUp: () => focus(items[index - 1]),
    ArrowRight: () => (item.ariaExpanded === "false" ? expand(item, true) : focus(item.querySelector('[role="treeitem"]'))),
    ArrowLeft: () => (item.ariaExpanded === "true" ? expand(item, false) : focus(item.parentElement.closest("li"))),
    Home: () => focus(items[0]),
    End: () => focus(items.at(-1)),
    Enter: item.activate,
    " ": item.activate,
  }[event.key];
  if (!action || index < 0 || event.altKey) return;
  event.preventDefault();
  action();
});

let typing;
function applySearch(event) {
  event?.preventDefault();
  clearTimeout(typing);
  root = encode(search.value);
  // Successive search texts share one entry of the history, and a late timer must not leave another view.
  const entry = { key: root, directory: true };
  if (!byId("keys-view").hidden) history[history.state?.isSearch ? "replaceState" : "pushState"]({ isSearch: true }, "", fragmentOf(entry));
  show(entry);
  reload();
}

byId("search").addEventListener("submit", applySearch);
search.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(applySearch, 300);
});
document.addEventListener("keys-changed", reload);
document.addEventListener("prefix-deleted", () => {
  show(selected);
  reload();
});

// One key: its value, history and lease, and the dialogs that change it.

import { call, changes, settings } from "./api.js";
import { badge, button, choices, dialog, empty, facts, failure, fill, h, loading, navigate, request, toast } from "./dom.js";
import {
  asOfNow, bytesText, counted, decode, difference, duration, encode, fragmentOf, fromHex, hexDump, indentJSON, isPlainText, size, toHex,
  valueText, visible,
} from "./format.js";

const HISTORY_PAGE = 10;
const CONTEXT_LINES = 3;
const MOST_DIFFERENCE_LINES = 2000;
const FIRST_CHARACTERS = 200000;

/** The key at a revision, or at the current one for 0; null if it does not exist. */
async function read(key, revision, signal) {
  const { pair } = await call("key", { key: btoa(key), revision }, signal);
  return pair && { ...pair, value: atob(pair.value) };
}

/** The formats of a value; those that do not apply return null. */
const formats = {
  Text: (pair) => valueText(pair.value),
  JSON: (pair) => {
    const text = indentJSON(pair.kubernetes ?? decode(pair.value) ?? "");
    return text && visible(text);
  },
  YAML: (pair) => visible(pair.yaml.trimEnd()),
  Hex: (pair) => hexDump(pair.value),
};

function bestFormat(pair) {
  if (pair.kubernetes) return "YAML";
  if (/^\s*[{[]/.test(pair.value) && formats.JSON(pair)) return "JSON";
  return decode(pair.value) === null ? "Hex" : "Text";
}

export function showKey(pane, key, signal) {
  const [live, notice, body] = [h("span"), h("div"), h("div", loading())];
  const view = { tab: "Value", format: null };
  let [shown, exists] = [null, false];
  fill(pane, h("div.bar", h("h2.path", bytesText(key)), live), notice, body);

  // One read at a time, and one more for the changes that arrive meanwhile. The stream does not wait, so its silence is noticed.
  let [isLoading, isOutdated] = [false, false];
  async function refresh() {
    isOutdated = true;
    if (isLoading) return;
    for (isLoading = true; isOutdated; ) {
      isOutdated = false;
      await load(true);
    }
    isLoading = false;
  }

  async function load(keepsHistory = false) {
    try {
      const pair = await read(key, 0, signal);
      if (shown && pair?.modified <= shown.modified) return fill(notice);
      if (keepsHistory && view.tab === "History") {
        if (pair || exists) fill(notice, h("div.notice.warn", h("span", "This key has changed."), button("Reload", () => load())));
        return;
      }
      exists = pair !== null;
      fill(notice, !pair && h("p.notice.warn", shown ? "This key was deleted. Its last value is shown." : "This key does not exist."));
      if (!pair && !shown) return fill(body);
      const focused = body.contains(document.activeElement) && document.activeElement.textContent;
      const scrolled = body.querySelector("pre")?.scrollTop ?? 0;
      shown = pair ?? shown;
      fill(body, content(key, shown, exists, view, load, signal));
      body.querySelector("pre")?.scrollTo(0, scrolled);
      if (focused) [...body.querySelectorAll("button")].find((each) => each.textContent === focused)?.focus();
    } catch (error) {
      if (!shown) fill(body);
      fill(notice, failure("Cannot read the key", error, () => load()));
    }
  }

  async function follow() {
    try {
      let wasWatching = null;
      fill(live, badge("Connecting", "warn"));
      for await (const { watching, count } of changes({ key: btoa(key) }, signal)) {
        // A change between the first read and the start of the watch is in neither. History is not reloaded under its reader.
        if (count || (watching && !wasWatching)) refresh();
        if (watching !== wasWatching) fill(live, watching ? badge("Live", "good") : badge("Not live", "warn"));
        wasWatching = watching;
      }
    } catch (error) {
      fill(live, h("span.muted", `Not live: ${error.message} `), button("Reconnect", follow));
    }
  }
  load().then(follow);
}

function content(key, pair, exists, view, reload, signal) {
  const [panel, formatChoices] = [h("div"), h("div")];
  const restoreButton = (old) =>
    settings.write && (!exists || old.value !== pair.value) && button("Restore", () => restoreKey(key, exists ? pair : null, old, reload));
  const tabs = choices("View", ["Value", "History"], view.tab, (tab) => {
    view.tab = tab;
    const inner = h("div");
    fill(panel, inner);
    fill(formatChoices, tab === "Value" && choices("Format", Object.keys(formats), view.format ?? bestFormat(pair), (format) => {
      view.format = format;
      showValue(inner, pair, format);
    }));
    if (tab === "History") showHistory(inner, key, pair, restoreButton, signal);
  });
  const actions = settings.write && exists && h("div.actions",
    button("Edit", () => editKey(key, pair, reload)),
    button("Delete", () => deleteKey(key, pair, reload), "danger"));
  return [
    facts([
      ["Size", size(pair.value.length)], ["Version", pair.version], ["Created", `revision ${pair.created}`],
      ["Modified", `revision ${pair.modified}`], ["Lease", pair.lease ? lease(pair.lease, signal) : "None"],
    ]),
    h("div.bar", tabs, formatChoices, h("span.spacer"), actions),
    panel,
  ];
}

function lease(id, signal) {
  const left = h("span.muted");
  call("lease", { id }, signal).then(
    ({ ttl, granted }) => fill(left, ttl < 0 ? " expired" : ` ${duration(ttl)} of ${duration(granted)} left ${asOfNow()}`),
    (error) => fill(left, ` ${error.message}`));
  return [h("code", id), left];
}

function showValue(node, pair, format, limit = FIRST_CHARACTERS) {
  const text = formats[format](pair);
  if (!pair.value) return fill(node, empty("The value is empty."));
  if (text === null) return fill(node, empty("The value is not JSON."));
  fill(node,
    h(`pre.value.${format.toLowerCase()}`, { tabindex: 0 }, text.slice(0, limit)),
    text.length > limit && button("Show the whole value", () => showValue(node, pair, format, Infinity)),
    pair.kubernetes && ["JSON", "YAML"].includes(format) && h("p.muted", "Numbers stand for the fields of Kubernetes' generated.proto files."));
}

/** Walks back from `pair` with one read per version, which needs no watch and no quorum. */
async function showHistory(node, key, pair, restoreButton, signal) {
  const status = node.appendChild(h("div", loading()));
  const more = () => {
    status.remove();
    showHistory(node, key, pair, restoreButton, signal);
  };
  const entry = (note, ...details) => status.before(h("section.version",
    h("div.bar",
      h("h3", `Revision ${pair.modified}`, h("span.muted", ` · version ${pair.version} · ${size(pair.value.length)}${note}`)),
      h("span.spacer"), restoreButton(pair)),
    details));
  for (let count = 0; count < HISTORY_PAGE; count++) {
    let before;
    try {
      before = pair.version > 1 ? await read(key, pair.modified - 1, signal) : null;
    } catch (error) {
      if (error.status !== 410) return fill(status, failure("Cannot read the history", error, more));
    }
    if (!before) {
      entry(pair.version === 1 ? " · created" : "", changeLines(null, pair));
      return fill(status, pair.version > 1 && empty("Older versions have been compacted."));
    }
    entry(before.lease === pair.lease ? "" : ` · lease ${pair.lease ?? "removed"}`, changeLines(before, pair));
    pair = before;
  }
  fill(status, button("Show older versions", more));
}

function changeLines(before, after) {
  if (before?.value === after.value) return h("p.muted", "The value is unchanged.");
  const text = (pair) => formats[bestFormat(pair)](pair);
  let lines = before ? difference(text(before), text(after)) : text(after).split("\n").map((line) => ["+", line]);
  // Decoded forms hide some changes: white space in JSON, and the order of protobuf fields.
  if (lines.every(([mark]) => mark === " ")) lines = difference(hexDump(before.value), hexDump(after.value));
  const isNear = (index) => lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1).some(([mark]) => mark !== " ");
  const shown = lines.flatMap((line, index) => (isNear(index) ? [line] : index && isNear(index - 1) ? [[" ", "…"]] : []));
  const tags = { "+": "ins", "-": "del", " ": "span" };
  return h("pre.difference",
    shown.slice(0, MOST_DIFFERENCE_LINES).map(([mark, line]) => h(tags[mark], `${mark} ${line}`)),
    shown.length > MOST_DIFFERENCE_LINES && h("span", `… ${counted(shown.length - MOST_DIFFERENCE_LINES, "more line")}`));
}

/** Edits the stored bytes, never a decoded form: as text if a text area preserves them, otherwise as hex. */
function valueEditor(initial) {
  const area = h("textarea", { "aria-label": "Value", rows: 12, spellcheck: "false" });
  const problem = h("span.problem", { role: "alert" });
  const hex = h("input", { type: "checkbox", change: convert });
  const parse = (isHex) => (isHex ? fromHex(area.value) : encode(area.value));
  const show = (bytes) => (area.value = hex.checked ? toHex(bytes) : decode(bytes));
  function convert() {
    try {
      const bytes = parse(!hex.checked);
      if (!hex.checked && !isPlainText(bytes)) throw new Error("these bytes cannot be edited as text without changing them");
      show(bytes);
      fill(problem);
    } catch (error) {
      hex.checked = !hex.checked;
      fill(problem, error.message);
    }
  }
  hex.checked = !isPlainText(initial);
  show(initial);
  return {
    node: [area, h("div.bar", h("label", hex, " Edit as hex"), problem)],
    bytes: () => parse(hex.checked),
    isChanged: () => area.value !== (hex.checked ? toHex(initial) : decode(initial)),
  };
}

function editKey(key, pair, reload) {
  saveDialog(`Edit ${bytesText(key)}`, "Save", key, pair, valueEditor(pair.value), reload);
}

/** Writes the value of `old` as a new version. `pair` is null if the key has been deleted. */
function restoreKey(key, pair, old, reload) {
  const preview = { node: changeLines(pair, old), bytes: () => old.value };
  saveDialog(`Restore revision ${old.modified} of ${bytesText(key)}`, "Restore", key, pair, preview, reload);
}

function saveDialog(title, action, key, pair, editor, reload) {
  const conflict = h("div");
  let revision = pair?.modified ?? 0;
  const unconfirmed = new Set();
  // Saving over another change takes an explicit step, after that change has been shown.
  async function showConflict() {
    const current = await read(key, 0);
    const accept = () => {
      revision = current?.modified ?? 0;
      fill(conflict, h("p.notice.warn", current ? `${action} will replace revision ${revision}.` : `${action} will create the key, without a lease.`));
    };
    const author = unconfirmed.has(current?.value) ? "your earlier attempt" : "someone else";
    fill(conflict,
      h("h3", current ? `Changed by ${author}, at revision ${current.modified}` : "Deleted by someone else"),
      current && changeLines(pair, current),
      button(current ? "Replace this version" : "Create it again", accept));
  }
  const note = pair
    ? h("p.muted", `Saved only if the key is still at revision ${revision}.`, pair.lease && " The key keeps its lease.")
    : h("p.muted", "The key is created again, without a lease.");
  dialog(title, [editor.node, note, conflict], action, "primary", async () => {
    try {
      const saved = await call("put", { key: btoa(key), value: btoa(editor.bytes()), revision });
      toast(`Saved at revision ${saved.revision}`);
      if (!revision) request("keys-changed");
      reload();
    } catch (error) {
      if (error.isInDoubt) unconfirmed.add(editor.bytes());
      if (error.status === 409) await showConflict();
      throw error;
    }
  }, editor.isChanged);
}

export function createKey(prefix) {
  // An input field drops line breaks, which would change the prefix.
  const fits = isPlainText(prefix) && !/[\r\n]/.test(decode(prefix));
  const name = h("input", { required: true, spellcheck: "false", value: fits ? decode(prefix) : "" });
  const editor = valueEditor("");
  dialog("New key", [h("label.field", "Key", name), editor.node], "Create", "primary", async () => {
    const key = encode(name.value);
    const saved = await call("put", { key: btoa(key), value: btoa(editor.bytes()), revision: 0 });
    toast(`Created at revision ${saved.revision}`);
    if (location.hash === fragmentOf({ key })) request("keys-changed");
    else navigate(key);
  }, () => name.value !== name.defaultValue || editor.isChanged());
  name.setSelectionRange(name.value.length, name.value.length);
}

function deleteKey(key, pair, reload) {
  const note = h("p", h("code", bytesText(key)), ` is deleted only if it is still at revision ${pair.modified}.`);
  dialog("Delete this key?", note, "Delete", "danger", async () => {
    await call("delete", { key: btoa(key), revision: pair.modified });
    toast("Deleted 1 key");
    request("keys-changed");
    reload();
  });
}

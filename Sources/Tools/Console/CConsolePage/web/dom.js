// Builds elements. Strings only ever become text nodes or attribute values, never markup.

import { bytesText, fragmentOf } from "./format.js";

export const byId = (id) => document.getElementById(id);

const present = (children) => children.flat(Infinity).filter((child) => child || child === 0);

function build(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") node.addEventListener(name, value);
    // The Content-Security-Policy forbids style attributes, but not the style object.
    else if (name === "style") Object.assign(node.style, value);
    else if (value !== false && value !== undefined) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...present(children));
  return node;
}

/** `h("p.note", { title, click() {} }, ...children)`: functions are event listeners, and false or null children are skipped. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const node = document.createElement(tag);
  node.classList.add(...classes);
  return build(node, children[0]?.constructor === Object ? children.shift() : {}, children);
}

export function svg(tag, attributes, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

export const fill = (node, ...children) => node.replaceChildren(...present(children));

/** For periodic updates: unchanged content keeps its selection and focus, and is not announced again. */
export function refill(node, ...children) {
  const next = node.cloneNode(false);
  fill(next, children);
  if (next.isEqualNode(node)) return;
  const scrolled = node.querySelector(".scroll")?.scrollLeft;
  fill(node, [...next.childNodes]);
  if (scrolled) node.querySelector(".scroll")?.scrollTo(scrolled, 0);
}

export const button = (text, click, kind = "plain") => h(`button.${kind}`, { type: "button", click }, text);
export const badge = (text, kind = "neutral") => h(`span.badge.${kind}`, text);
export const loading = (text = "Loading") => h("p.state.loading", text);
export const empty = (...content) => h("p.state", content);
export const meter = (share, kind = "accent") =>
  h("span.meter", h(`span.${kind}`, { style: { width: `${Math.min(100, share * 100)}%` } }));

export function failure(what, error, retry) {
  return h("div.notice.bad", { role: "alert" }, h("span", `${what}: ${error.message}`), retry && button("Retry", retry));
}

/** In a narrow window each row becomes a list of labelled values. */
export function table(titles, rows) {
  const cells = (row) => row.map((cell, column) => h("td", { "data-title": titles[column] }, h("div", cell ?? "–")));
  const head = h("thead", h("tr", titles.map((title) => h("th", { scope: "col" }, title))));
  return h("div.scroll", h("table", head, h("tbody", rows.map((row) => h("tr", cells(row))))));
}

export function facts(pairs) {
  return h("dl.facts", pairs.map(([name, value]) => h("div", h("dt", name), h("dd", value))));
}

/** A group of buttons of which one is pressed. Calls `choose` at once with the initial choice. */
export function choices(label, names, initial, choose) {
  const buttons = names.map((name) => button(name, () => press(name)));
  function press(name) {
    for (const each of buttons) each.setAttribute("aria-pressed", each.textContent === name);
    choose(name);
  }
  press(initial);
  return h("div.choices", { role: "group", "aria-label": label }, buttons);
}

/** Views ask for navigation through events, so that they need not import each other. */
export const request = (name, detail) => document.dispatchEvent(new CustomEvent(name, { detail }));
export const navigate = (key, directory = false) => (location.hash = fragmentOf({ key, directory }));
export const keyLink = (key, directory = false) => button(bytesText(key), () => navigate(key, directory), "link");

let toastTimer;
export function toast(text) {
  fill(byId("toast"), h("p", text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => fill(byId("toast")), 5000);
}

/**
 * A modal form. It stays open, with the error, if `submit` throws. While `isChanged()` holds, closing it or the page asks first.
 * Closing it cannot recall a request, so it also asks while the outcome of one is unknown.
 */
export function dialog(title, content, action, kind, submit, isChanged = () => false) {
  const [fields, problem] = [h("div", content), h("div")];
  const accept = h(`button.${kind}`, action);
  const actions = h("div.bar.end", button("Cancel", dismiss), accept);
  const node = h("dialog", { "aria-label": title, cancel, close },
    h("form", { submit: send }, h("h2", title), fields, problem, actions));
  const guard = (event) => isChanged() && event.preventDefault();
  let [isFinished, isInDoubt] = [false, false];
  function finish() {
    isFinished = true;
    removeEventListener("beforeunload", guard);
    node.close();
    node.remove();
  }
  function dismiss() {
    if (accept.disabled || isInDoubt) {
      if (confirm("The change was sent and may still be applied. Close anyway?")) finish();
    } else if (!isChanged() || confirm("Discard your unsaved changes?")) finish();
  }
  function cancel(event) {
    event.preventDefault();
    if (event.cancelable) dismiss();
  }
  // A browser closes the dialog regardless when Escape is pressed twice.
  function close() {
    if (isFinished) return;
    node.showModal();
    dismiss();
  }
  // Text that was typed while the request is under way would not be saved. Read-only text can still be copied.
  function lock(isLocked) {
    accept.disabled = isLocked;
    for (const field of fields.querySelectorAll("textarea, input, button")) {
      field[field.matches("button, [type=checkbox]") ? "disabled" : "readOnly"] = isLocked;
    }
  }
  async function send(event) {
    event.preventDefault();
    lock(true);
    fill(problem, h("p.muted.loading", { role: "status" }, `${action.replace(/e$/, "")}ing…`));
    try {
      await submit();
      finish();
    } catch (error) {
      const outcome = `${action} ${error.isInDoubt ? "is unconfirmed" : "failed"}`;
      if (isFinished) return toast(`${outcome}: ${error.message}`);
      // After a conflict, an earlier request has either been applied or will conflict too.
      isInDoubt = error.isInDoubt || (isInDoubt && error.status !== 409);
      fill(problem, failure(outcome, error));
      lock(false);
      accept.focus();
    }
  }
  addEventListener("beforeunload", guard);
  document.body.append(node);
  node.showModal();
}

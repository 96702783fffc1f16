// Signs in, and switches between the views.

import { showActivity } from "./activity.js";
import { session, settings, signIn } from "./api.js";
import { startBackups, startProxy } from "./backups.js";
import { startCluster } from "./cluster.js";
import { badge, byId, failure, fill, h, loading } from "./dom.js";
import { entryOf } from "./format.js";
import { showLeases } from "./leases.js";
import { showKeys } from "./tree.js";

const views = { cluster() {}, activity: showActivity, keys: showKeys, leases: () => showLeases() };
const nav = document.querySelector("nav");
let isSignedIn = false;

function route() {
  // A new URL pasted into this tab changes only the fragment.
  if (location.hash.startsWith("#secret=")) return location.reload();
  if (!isSignedIn) return;
  const entry = entryOf(location.hash);
  const current = entry ? "keys" : ["#leases", "#activity"].includes(location.hash) ? location.hash.slice(1) : "cluster";
  for (const name of Object.keys(views)) {
    byId(`${name}-view`).hidden = name !== current;
    byId(`${name}-link`).ariaCurrent = name === current ? "page" : null;
  }
  views[current](entry);
}

function signOut() {
  isSignedIn = false;
  // Signing in returns to this view.
  if (!location.hash.startsWith("#secret=")) sessionStorage.setItem("wanted", location.hash);
  for (const node of [nav, byId("banner"), ...Object.keys(views).map((name) => byId(`${name}-view`))]) node.hidden = true;
  fill(byId("start"), h("section.card.gate",
    h("h2", "This tab is not signed in"),
    h("p", "Each URL works once. Open the last URL that ", h("code", "quorate console"), " printed in its terminal.")));
}

addEventListener("hashchange", route);
session.addEventListener("expired", signOut);

fill(byId("start"), loading("Connecting"));
try {
  await signIn();
  isSignedIn = true;
  nav.hidden = false;
  fill(byId("start"));
  const endpoints = settings.endpoints.join(", ");
  fill(byId("session"),
    h("span.endpoints", { title: endpoints }, settings.user && `${settings.user} at `, endpoints),
    settings.write ? badge("Edits allowed", "warn") : badge("Read-only"));
  route();
  startCluster();
  startBackups();
  startProxy();
} catch (error) {
  if (error.status !== 401) fill(byId("start"), failure("Cannot start", error, () => location.reload()));
}

// Keeps the page current, and filters the list. The server renders all HTML.

/** The server sends an event each second. After this long without one, the page is out of date. */
const SILENCE_MILLISECONDS = 10_000;

/** @type {Record<string, string>} */
const LABELS = {
  watching: "Live",
  polling: "Reading every 5 seconds",
  waiting: "Waiting for the cluster",
  failing: "Not live",
  connecting: "Connecting",
  disconnected: "Not live",
};

const live = required("#live");
const connection = required("#connection");
const disconnected = required("#disconnected");
const filter = document.querySelector("input");

/** @type {EventSource | undefined} */
let events;
let silenceTimer = 0;

/**
 * @param {string} selector
 * @returns {HTMLElement}
 */
function required(selector) {
  const element = document.querySelector(selector);
  if (!(element instanceof HTMLElement)) {
    throw new Error(`the page has no ${selector}`);
  }
  return element;
}

/** @param {string} state */
function showState(state) {
  if (document.body.dataset.state !== state) {
    document.body.dataset.state = state;
    connection.textContent = LABELS[state] ?? state;
    disconnected.hidden = state !== "disconnected";
  }
}

function expectEvent() {
  clearTimeout(silenceTimer);
  silenceTimer = setTimeout(() => showState("disconnected"), SILENCE_MILLISECONDS);
}

/**
 * Hides the targets that lack a word of the filter, and the sections that are then empty.
 * @param {ParentNode} content
 */
function applyFilter(content) {
  const words = (filter?.value ?? "").toLowerCase().split(/\s+/);
  for (const row of content.querySelectorAll(".target")) {
    const text = (row.textContent ?? "").toLowerCase();
    row.toggleAttribute("hidden", !words.every((word) => text.includes(word)));
  }

  const shown = ".target:not([hidden])";
  for (const section of content.querySelectorAll(".targets")) {
    section.toggleAttribute("hidden", !section.querySelector(shown));
  }
  content.querySelector("#no-match")?.toggleAttribute("hidden", !!content.querySelector(shown));
}

/**
 * Replaces only the nodes that differ, so that selected text stays selected.
 * @param {ChildNode} old
 * @param {ChildNode} fresh
 */
function patch(old, fresh) {
  if (old.isEqualNode(fresh)) {
    return;
  }
  const oldChildren = [...old.childNodes];
  const freshChildren = [...fresh.childNodes];
  const isSameShape =
    oldChildren.length === freshChildren.length && old.cloneNode().isEqualNode(fresh.cloneNode());
  if (!isSameShape) {
    old.replaceWith(fresh);
    return;
  }
  for (const [index, child] of oldChildren.entries()) {
    patch(child, freshChildren[index]);
  }
}

/**
 * Shows new content, and keeps the filter, the open details and the keyboard's focus.
 * @param {string} html
 */
function showContent(html) {
  const fresh = new DOMParser().parseFromString(html, "text/html");
  applyFilter(fresh);
  for (const details of live.querySelectorAll("details[open]")) {
    fresh.getElementById(details.id)?.setAttribute("open", "");
  }

  const focused = document.activeElement;
  if (live.firstElementChild && fresh.body.firstElementChild) {
    patch(live.firstElementChild, fresh.body.firstElementChild);
  }

  if (focused && !focused.isConnected) {
    const attribute = focused.id ? "id" : "href";
    const value = CSS.escape(focused.getAttribute(attribute) ?? "");
    const successor = live.querySelector(`[${attribute}="${value}"]`);
    if (successor instanceof HTMLElement) {
      successor.focus({ preventScroll: true });
    }
  }
}

/** Only a visible tab listens, because a browser opens at most six connections to one server. */
function connect() {
  events?.close();
  clearTimeout(silenceTimer);
  if (document.hidden) {
    showState("connecting");
    return;
  }

  expectEvent();
  events = new EventSource(`events${location.search}`);
  events.addEventListener("content", (event) => showContent(event.data));
  events.addEventListener("state", (event) => {
    showState(event.data);
    expectEvent();
  });
  events.addEventListener("error", () => showState("disconnected"));
}

if (filter) {
  filter.value = new URLSearchParams(location.search).get("filter") ?? "";
  applyFilter(live);
  filter.addEventListener("input", () => {
    applyFilter(live);
    history.replaceState(null, "", `?${new URLSearchParams({ filter: filter.value })}`);
  });
  document.addEventListener("keydown", (event) => {
    if (event.key === "/" && event.target !== filter) {
      event.preventDefault();
      filter.focus();
    }
  });
}

document.addEventListener("visibilitychange", connect);
connect();

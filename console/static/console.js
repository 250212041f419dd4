// SPDX-License-Identifier: Apache-2.0

// Live updates, keys and switches. Pages can be read and used without this script.
"use strict";

const updateIntervalMs = 2000;
const updateTimeoutMs = 10000;
const root = document.documentElement;
const find = (selector) => document.querySelector(selector);
const findAll = (selector) => [...document.querySelectorAll(selector)];
let isPaused = false;
let isUpdating = false;

// Preferences are cookies, since local storage is lost when the console gets another port.
function savePreference(name, value) {
  document.cookie = `volley-${name}=${value}; path=/; max-age=31536000; samesite=lax`;
}
root.dataset.theme = document.cookie.match(/volley-theme=(\w+)/)?.[1] ?? "";

function isSelected(node) {
  const selection = getSelection();
  return !selection.isCollapsed && selection.containsNode(node, true);
}

// patchNode makes a node like a fresh one, and leaves alone what the user has typed, opened or selected.
function patchNode(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (!isSelected(node)) node.data = fresh.data;
    return;
  }
  if (node.matches("select:focus") || (node.matches("pre") && isSelected(node))) return;
  for (const name of new Set([...node.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  patchChildren(node, fresh);
}

// A form's action is part of its key, so that a focused button never becomes one that does something else.
function keyOf(node) {
  return [node.nodeName, node.getAttribute?.("id") ?? node.getAttribute?.("action") ?? node.classList?.[0]].join();
}

function patchChildren(parent, fresh) {
  const unused = Map.groupBy(parent.childNodes, keyOf);
  const children = [...fresh.childNodes].map((child) => {
    const match = unused.get(keyOf(child))?.shift();
    if (match) patchNode(match, child);
    return match ?? child;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  // Moving an element resets its focus and scroll position, so white space and other elements move around it.
  let next = parent.firstChild;
  for (const child of children) {
    const isInUse = child.contains(document.activeElement) || isSelected(child);
    while (child.parentNode === parent && next !== child && (isInUse || next.nodeType === Node.TEXT_NODE)) {
      next = next.nextSibling;
      next.previousSibling.remove();
    }
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}

function scrollToEnd(log) {
  log.scrollTop = log.scrollHeight;
}

function showPage(html) {
  const fresh = new DOMParser().parseFromString(html, "text/html");
  const scrolledBack = findAll("[data-follow]").filter((log) => log.scrollHeight - log.scrollTop - log.clientHeight > 8);
  document.title = fresh.title;
  patchNode(find("main"), fresh.querySelector("main"));
  findAll("[data-follow]").filter((log) => !scrolledBack.includes(log)).forEach(scrollToEnd);
}

async function updatePage() {
  if (isPaused || isUpdating || document.hidden || !find("main[data-live]")) return;
  isUpdating = true;
  try {
    const response = await fetch(location.href, { headers: { "Volley-Update": "1" }, signal: AbortSignal.timeout(updateTimeoutMs) });
    const isReachable = response.status < 500;
    const html = await response.text();
    if (isReachable && !drag) showPage(html); // see drag.js
    find("#offline").hidden = isReachable;
  } catch {
    find("#offline").hidden = false;
  } finally {
    isUpdating = false;
  }
}

function focusRow(step) {
  const rows = findAll("main tr:has(td a)");
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[current + step]?.querySelector("a").focus();
}

// On a narrow screen, the step that needs attention may lie outside the visible part of a graph.
function revealStep() {
  const step = find(".flow .failed") ?? find(".flow .running") ?? find(".flow .waiting");
  if (!step) return;
  const graph = find(".flow");
  const [inner, outer] = [step.getBoundingClientRect(), graph.getBoundingClientRect()];
  const margin = 24;
  graph.scrollBy(Math.max(0, inner.right + margin - outer.right), Math.max(0, inner.bottom + margin - outer.bottom));
}

// What buttons do, by their data-do.
const actions = {
  skip: () => find("main").focus(),
  help: () => find("#keys")?.showModal(),
  pause() {
    isPaused = !isPaused;
    find("[data-do=pause]").ariaPressed = String(!isPaused);
  },
  theme() {
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = isDark ? "light" : "dark";
    savePreference("theme", root.dataset.theme);
  },
  language(button) {
    savePreference("language", button.lang);
    location.reload();
  },
  async copy(button) {
    await navigator.clipboard.writeText(button.previousElementSibling.textContent);
    button.classList.add("copied");
  },
};

const keys = {
  "/": () => find("input[type=search]")?.focus(),
  "?": actions.help,
  j: () => focusRow(1),
  k: () => focusRow(-1),
  p: () => find("[data-do=pause]")?.click(),
};
[..."1234567890"].forEach((digit, i) => (keys[digit] = () => findAll(".sidebar nav a")[i]?.click()));

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, select, textarea") || !keys[event.key]) return;
  event.preventDefault();
  keys[event.key]();
});
addEventListener("click", (event) => {
  const button = event.target.closest("[data-do]");
  if (button) actions[button.dataset.do](button);
});
addEventListener("change", ({ target }) => {
  if (!target.matches(".filters:not([method=post]) :is(select, [type=checkbox])")) return;
  for (const field of target.form.elements) {
    if (field.dataset.resetBy === target.name) field.value = "";
  }
  target.form.requestSubmit();
});
addEventListener("submit", (event) => {
  const question = event.target.dataset.confirm;
  if (question && !confirm(question)) event.preventDefault();
});
addEventListener("DOMContentLoaded", () => {
  findAll("[data-follow]").forEach(scrollToEnd);
  revealStep();
  const section = find(".sidebar [aria-current]");
  if (section) section.parentNode.scrollLeft = section.offsetLeft - innerWidth / 3;
  setInterval(updatePage, updateIntervalMs);
  document.addEventListener("visibilitychange", updatePage);
});

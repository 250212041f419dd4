// SPDX-License-Identifier: Apache-2.0

// A drag over a chart chooses a range of steps, or the trials in a range of a parameter. Both only change the address,
// as the page's fields do. The chart's data-scales are those of drawChart in chart.go.
"use strict";

const minDragPixels = 6;
// The drag under way, or null. Live updates wait for its end.
let drag = null;

function valueAt(scale, part) {
  const value = scale.start + part * (scale.end - scale.start);
  return scale.isLogarithmic ? 10 ** value : value;
}

// conditionFor returns a filter that keeps the values from low to high, or "" if an axis of choices has none there.
function conditionFor(scale, low, high) {
  const name = /^[A-Za-z_]\w*$/.test(scale.name) ? `param.${scale.name}` : `param[${JSON.stringify(scale.name)}]`;
  if (!scale.choices) {
    const digits = (value) => Math.min(17, 3 + Math.max(0, Math.floor(Math.log10(Math.abs(value) / (high - low)))));
    const [least, most] = [low, high].map((value) => Number(value.toPrecision(digits(value))));
    return `${name} >= ${least} and ${name} <= ${most}`;
  }
  const literals = scale.choices.filter((_, i) => i >= low && i <= high).flat();
  if (literals.length < 2) return literals.length ? `${name} == ${literals[0]}` : "";
  if (literals.some(isNaN)) return `${name} in [${literals.join(", ")}]`;
  literals.sort((a, b) => a - b);
  return `${name} >= ${literals[0]} and ${name} <= ${literals.at(-1)}`;
}

function zoomToSteps(parameters, low, high) {
  parameters.set("from", Math.max(0, Math.floor(low)));
  parameters.set("to", Math.max(0, Math.ceil(high)));
}

// The filter's form has what else must be in an address with a filter.
function narrowFilter(parameters, condition) {
  const old = parameters.get("where")?.trim();
  const needsParentheses = /\bor\b|\|\||\?/.test(old);
  parameters.set("where", old ? `${needsParentheses ? `(${old})` : old} and ${condition}` : condition);
  parameters.delete("over");
  for (const box of document.querySelectorAll("[name=over]:checked")) parameters.append("over", box.value);
}

// placeOf returns where the pointer is in the chart, from 0 to 1 from the upper left.
function placeOf(event, svg) {
  const box = svg.getBoundingClientRect();
  const clamp = (part) => Math.min(Math.max(part, 0), 1);
  return { x: clamp((event.clientX - box.left) / box.width), y: clamp((event.clientY - box.top) / box.height) };
}

// A finger scrolls the page instead.
addEventListener("pointerdown", (event) => {
  const chart = event.target.closest("[data-drag]");
  if (!chart || event.button !== 0 || event.pointerType === "touch") return;
  const svg = chart.querySelector("svg");
  const scales = JSON.parse(chart.dataset.scales);
  const start = placeOf(event, svg);
  const isUpright = chart.dataset.drag === "upright";
  const line = isUpright ? Math.round(start.x * scales.length) : 0;
  if (line === scales.length) return; // that of the metric
  drag = { chart, svg, start, isUpright, scale: scales[line], left: line / scales.length, first: event };
});

addEventListener("pointermove", (event) => {
  if (!drag) return;
  const distance = drag.isUpright ? event.clientY - drag.first.clientY : event.clientX - drag.first.clientX;
  if (!drag.band && Math.abs(distance) < minDragPixels) return;
  if (!drag.band) {
    drag.band = drag.svg.appendChild(document.createElementNS(drag.svg.namespaceURI, "rect"));
    drag.band.classList.add("band");
    drag.chart.setPointerCapture(event.pointerId); // so that the end of a drag is no click on a trial
  }
  const axis = drag.isUpright ? "y" : "x";
  drag.range = [drag.start[axis], placeOf(event, drag.svg)[axis]].sort((a, b) => a - b);
  const [near, far] = drag.range;
  const box = drag.isUpright ? { x: drag.left - 0.01, width: 0.02, y: near, height: far - near } : { x: near, width: far - near, y: 0, height: 1 };
  for (const [name, part] of Object.entries(box)) drag.band.setAttribute(name, `${100 * part}%`);
});

function endDrag() {
  const ended = drag;
  drag?.band?.remove();
  drag = null;
  return ended;
}

addEventListener("pointerup", () => {
  const { chart, scale, range, isUpright } = endDrag() ?? {};
  if (!range || range[0] === range[1]) return;
  const [low, high] = range.map((part) => valueAt(scale, isUpright ? 1 - part : part)).sort((a, b) => a - b);
  const address = new URL(location.href);
  if (chart.dataset.drag === "steps") {
    zoomToSteps(address.searchParams, low, high);
  } else {
    const condition = conditionFor(scale, low, high);
    if (!condition) return;
    narrowFilter(address.searchParams, condition);
  }
  address.hash = chart.closest("section").id;
  location.assign(address);
});
addEventListener("pointercancel", endDrag);
addEventListener("keydown", (event) => event.key === "Escape" && endDrag());
addEventListener("dragstart", (event) => drag && event.preventDefault()); // of a trial's link

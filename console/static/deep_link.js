// SPDX-License-Identifier: Apache-2.0

// Leads a link from a notification or a comparison, such as /jobs/17, to that page under the console's secret root. The root is kept
// in localStorage, which servers on other ports cannot read. The session's cookie is needed all the same.
"use strict";

try {
  const root = new URL(document.baseURI).pathname;
  const isLinkedPage = /^\/(jobs(\/compare|\/\d+(\/flow|\/sweep|\/tasks\/\d+)?)?|nodes|queues|limits|schedules)$/.test(location.pathname);
  if (root !== "/") {
    localStorage.setItem("root", root);
  } else if (isLinkedPage && /^\/\w+\/$/.test(localStorage.getItem("root"))) {
    location.replace(localStorage.getItem("root") + location.pathname.slice(1) + location.search);
  }
} catch {
  // The browser allows no storage, so the page asks to sign in.
}

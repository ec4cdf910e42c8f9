// The bar at the top of each page.

import { html } from "../vendor/htm-preact.js";

const PAGES = { jobs: "Jobs", streams: "Streams", views: "Views", cluster: "Cluster" };

/** The navigation bar. `base` is the dashboard's relative URL, for use on other pages. */
export function Top({ current, base = "", children }) {
  const mark = (page) => (page === current ? "page" : undefined);
  return html`<header class="top"><div>
    <button class="skip" onClick=${() => document.querySelector("main").focus()}>Skip to the content</button>
    <a class="brand" href="${base}#/jobs"><img src="static/icon.svg" alt="" width="20" height="20" />mrcore</a>
    <nav class="tabs" aria-label="Pages">
      ${Object.entries(PAGES).map(([to, name]) => html`<a href="${base}#/${to}" aria-current=${mark(to)}>${name}</a>`)}
      <a href="docs" aria-current=${mark("docs")}>API</a>
    </nav>
    <div class="row end">${children}</div>
  </div></header>`;
}

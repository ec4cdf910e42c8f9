// Routing. The whole route is in the URL fragment, so each view has a link and the Back button works.

import { useEffect, useLayoutEffect, useState } from "../vendor/htm-preact.js";
import { queryOf } from "./api.js";

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function here() {
  const [, path, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/);
  const [page, id] = path.split("/").map(decoded);
  return { page: page || "jobs", id, query: Object.fromEntries(new URLSearchParams(query)) };
}

export const hrefOf = (page, id, query = {}) => `#/${page}${id ? `/${encodeURIComponent(id)}` : ""}${queryOf(query)}`;

export function useRoute() {
  const [route, setRoute] = useState(here);
  useLayoutEffect(() => addEventListener("hashchange", () => setRoute(here())), []);
  return route;
}

/** Changes the filters of this page without adding a history entry. */
export function setQuery(changes) {
  const { page, id, query } = here();
  history.replaceState(null, "", hrefOf(page, id, { ...query, ...changes }));
  dispatchEvent(new Event("hashchange"));
}

export function useTitle(title) {
  useEffect(() => void (document.title = `${title} · mrcore`), [title]);
}

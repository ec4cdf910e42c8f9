// The search box in the header: it loads the manual's text when it gets the focus, and lists what ranking.js finds.
// These are classic scripts, because a browser refuses modules in a page that is opened from the disk.
"use strict";

(() => {
  const HITS_MAX = 10;
  const EXCERPT_WORDS = 28;

  const siteUrl = new URL("..", document.currentScript.src);
  const form = document.querySelector(".search");
  const input = form.querySelector("input");
  const panel = form.querySelector(".search-results");
  const status = panel.querySelector("[role=status]");
  const list = panel.querySelector("ol");
  let loading = null;

  function loadIndex() {
    loading ??= new Promise((resolve, reject) => {
      const script = document.createElement("script");
      script.src = new URL("assets/search-text.js", siteUrl);
      script.onload = () => resolve(new ranking.Index(searchText));
      script.onerror = () => {
        loading = null; // the next key tries again
        reject();
      };
      document.head.append(script);
    });
    return loading;
  }

  async function showHits() {
    const index = await loadIndex().catch(() => null);
    const question = input.value.trim();
    const hits = index ? index.search(input.value).slice(0, HITS_MAX) : [];
    list.replaceChildren(...hits.map(drawHit));
    if (!index) status.textContent = "The search index could not be loaded.";
    else status.textContent = hits.length ? "" : "Nothing was found. Try other words.";
    panel.dataset.question = question;
    panel.hidden = !question || !form.contains(document.activeElement);
    panel.scrollTop = 0;
  }

  function drawHit({ path, part, title, section, terms }) {
    const isTop = section.heading === title;
    const name = isTop ? title : `${title} › ${section.heading}`;
    const link = element("a", element("small", part), element("strong", name));
    link.append(element("span", ...excerpt(section.prose || section.code, terms)));
    link.href = new URL(isTop ? path : `${path}#${section.anchor}`, siteUrl);
    return element("li", link);
  }

  // Returns the stretch of a text that has the most matching words, with these marked.
  function excerpt(text, terms) {
    const words = text.split(" ");
    const matches = words.map(word => ranking.termsOf(word).some(term => terms.has(term)));
    const matchCount = start => matches.slice(start, start + EXCERPT_WORDS).filter(Boolean).length;
    let best = 0;
    for (let start = 1; start < words.length; start++) {
      const startsSentence = words[start - 1].endsWith(".");
      if (startsSentence && matchCount(start) > matchCount(best)) best = start;
    }
    const shown = words.slice(best, best + EXCERPT_WORDS);
    const pieces = shown.flatMap((word, offset) => [matches[best + offset] ? element("mark", word) : word, " "]);
    return best + EXCERPT_WORDS < words.length ? [...pieces, "…"] : pieces;
  }

  function element(tag, ...children) {
    const node = document.createElement(tag);
    node.append(...children);
    return node;
  }

  input.addEventListener("focus", showHits);
  input.addEventListener("input", showHits);
  form.addEventListener("submit", async event => {
    event.preventDefault();
    await showHits();
    list.querySelector("a")?.click();
  });
  form.addEventListener("keydown", event => {
    event.stopPropagation(); // the theme turns pages on some letters
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      const stops = [input, ...list.querySelectorAll("a")];
      stops[stops.indexOf(document.activeElement) + step]?.focus();
    } else if (event.key === "Escape") {
      document.activeElement.blur();
    }
  });
  form.addEventListener("focusout", event => {
    if (!form.contains(event.relatedTarget)) panel.hidden = true;
  });
  list.addEventListener("click", () => {
    document.activeElement.blur(); // a hit on this page loads no other, so the list would stay
  });
  document.addEventListener("keydown", event => {
    if (event.key === "/" || (event.key === "k" && (event.ctrlKey || event.metaKey))) {
      event.preventDefault();
      input.select();
      input.focus();
    }
  });
})();

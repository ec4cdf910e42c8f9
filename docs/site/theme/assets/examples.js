// Lets the copy button of an interactive example copy its code alone, without the prompts and the output.
"use strict";

for (const code of document.querySelectorAll("article pre > code")) {
  if (code.textContent.startsWith(">>>")) {
    const typed = code.textContent.split("\n").filter(line => /^(>>>|\.\.\.)( |$)/.test(line));
    code.dataset.copy = typed.map(line => line.slice(">>> ".length)).join("\n") + "\n";
  }
}

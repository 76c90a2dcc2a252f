/*
 * Select the rows of a list of jobs or failed entries. Admin themes replace Django's actions.js with versions that need their own markup, so the
 * list does not use it. The listener is on the document because refresh.js replaces the rows.
 */
(() => {
  "use strict";

  let previous = null;

  document.addEventListener("click", ({ target, shiftKey }) => {
    if (!target.matches("#action-toggle, input.action-select")) return;
    const toggle = document.getElementById("action-toggle");
    const boxes = [...document.querySelectorAll("input.action-select")];
    const ends = [target, shiftKey && boxes.includes(previous) ? previous : target].map((box) => boxes.indexOf(box));
    for (const box of target === toggle ? boxes : boxes.slice(Math.min(...ends), Math.max(...ends) + 1)) {
      box.checked = target.checked;
      box.closest("tr").classList.toggle("selected", box.checked);
    }
    previous = target;

    const sel = boxes.filter((box) => box.checked).length;
    toggle.checked = sel > 0 && sel === boxes.length;
    const counter = document.querySelector(".action-counter");
    if (!counter || !window.ngettext) return; // The page has not loaded Django's catalog.
    const text = ngettext("%(sel)s of %(cnt)s selected", "%(sel)s of %(cnt)s selected", sel); // Django translates this.
    counter.textContent = interpolate(text, { sel, cnt: boxes.length }, true);
  });
})();

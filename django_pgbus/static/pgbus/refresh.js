/*
 * Refresh a pgbus admin page: fetch the current URL every five seconds and replace the contents of the elements marked
 * with `data-pgbus-region`. Focus, scroll positions and open <details> elements are preserved.
 *
 * Refreshing stops while the tab is hidden or the user has paused it; the pause is remembered per tab. A region with
 * selected text is not replaced, and nothing is replaced while the user is choosing rows or an action.
 * A job's page (`data-pgbus-follows`) follows the job to its new URL. Refreshing ends once the server leaves out the
 * controls, as it does when a job has ended or when a list has become too costly to read.
 * If the user prefers reduced motion, refreshing starts paused.
 */
(() => {
  "use strict";

  const INTERVAL_MS = 5000;
  const TIMEOUT_MS = 20000;
  const KEY = "pgbus-refresh";
  const FOCUSABLE = "a[href], button, summary, input, select, textarea, [tabindex]";
  const SCROLLING = ".pgbus-scroll, .pgbus-pane, .results";

  const bar = document.querySelector("[data-pgbus-refresh]");
  if (!bar) return;
  const button = bar.querySelector("button");
  const said = bar.querySelector("[role=status]");
  let timer = 0;
  let asked = null;
  let ended = false;
  let paused = remembered();

  function remembered() {
    let kept = null;
    try {
      kept = sessionStorage.getItem(KEY);
    } catch {
      // sessionStorage is unavailable, so the pause is not remembered.
    }
    return kept === null ? matchMedia("(prefers-reduced-motion: reduce)").matches : kept === "paused";
  }

  function remember() {
    try {
      sessionStorage.setItem(KEY, paused ? "paused" : "running");
    } catch {
      // sessionStorage is unavailable, so the pause is not remembered.
    }
  }

  function say(text) {
    if (said.textContent !== text) said.textContent = text; // Screen readers announce every change.
  }

  function show() {
    button.textContent = paused ? button.dataset.resume : button.dataset.pause;
    button.hidden = ended;
    bar.classList.toggle("pgbus-paused", paused);
  }

  function rests() {
    return paused || ended || document.hidden;
  }

  /* Return whether replacing the rows would discard a choice or close an open menu. */
  function choosing() {
    const within = (selector) => document.querySelector(`[data-pgbus-region] :is(${selector})`);
    return Boolean(within("input:checked, select:focus") || within("select")?.value);
  }

  function wait(milliseconds) {
    clearTimeout(timer);
    if (!rests()) timer = setTimeout(refresh, milliseconds);
  }

  function stop() {
    clearTimeout(timer);
    if (asked) asked.abort();
  }

  async function refresh() {
    if (asked || rests()) return;
    if (choosing()) {
      say(bar.dataset.choosing);
      wait(INTERVAL_MS);
      return;
    }
    const mine = new AbortController();
    asked = mine;
    bar.classList.add("pgbus-asking");
    let late = false;
    const limit = setTimeout(() => {
      late = true;
      mine.abort();
    }, TIMEOUT_MS);
    try {
      const response = await fetch(location.href, {
        signal: mine.signal,
        cache: "no-store",
        credentials: "same-origin",
        headers: { "X-Pgbus-Refresh": "1" },
      });
      const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
      const isJob = [document, fresh].every((page) => page.querySelector("[data-pgbus-follows]"));
      if ((response.redirected && !isJob) || response.status === 403 || response.status === 404) {
        ended = true;
        say(bar.dataset.ended);
      } else if (!response.ok) {
        say(bar.dataset.failed);
      } else if (!mine.signal.aborted && !choosing()) {
        take(fresh);
        say("");
        if (isJob) follow(fresh, response.url);
        if (isFinal(fresh)) end();
      }
    } catch {
      if (late || !mine.signal.aborted) say(bar.dataset.failed);
    } finally {
      clearTimeout(limit);
      asked = null;
      bar.classList.remove("pgbus-asking");
      if (ended) show();
      wait(INTERVAL_MS);
    }
  }

  function take(fresh) {
    const [left, top] = [scrollX, scrollY];
    for (const region of document.querySelectorAll("[data-pgbus-region]")) {
      const next = fresh.getElementById(region.id);
      if (next && !selected(region) && !next.isEqualNode(without(region))) replace(region, next);
    }
    if (scrollX !== left || scrollY !== top) scrollTo({ left, top, behavior: "instant" });
  }

  /* Update the parts of a job's page outside its regions: its buttons, and the breadcrumbs that name its table. */
  function follow(fresh, url) {
    history.replaceState(history.state, "", url + location.hash);
    for (const selector of [".pgbus-tools", ".breadcrumbs"]) {
      const [shown, next] = [document, fresh].map((page) => page.querySelector(selector));
      if (shown && next && !next.isEqualNode(shown)) replace(shown, next);
    }
  }

  /* Return whether the fetched page no longer refreshes itself. A page without regions is not ours, but a proxy's. */
  function isFinal(fresh) {
    return Boolean(fresh.querySelector("[data-pgbus-region]")) && !fresh.querySelector("[data-pgbus-refresh]");
  }

  function end() {
    // Selected text keeps a region from being replaced, so keep refreshing until the final state is shown.
    ended = getSelection().isCollapsed;
    if (ended) bar.remove();
  }

  /* Return a copy of the region with its <details> elements closed, for comparison with the fetched version. */
  function without(region) {
    const plain = region.cloneNode(true);
    for (const details of plain.querySelectorAll("details[id]")) details.open = false;
    return plain;
  }

  function selected(region) {
    const selection = getSelection();
    return selection !== null && !selection.isCollapsed && selection.containsNode(region, true);
  }

  function replace(region, next) {
    const focus = region.contains(document.activeElement) ? place(region, document.activeElement) : null;
    const open = [...region.querySelectorAll("details[id][open]")].map((details) => details.id);
    const scrolled = [...region.querySelectorAll(SCROLLING)].map((element) => [element.scrollLeft, element.scrollTop]);
    region.replaceChildren(...next.childNodes);
    for (const id of open) {
      const again = document.getElementById(id);
      if (again) again.open = true;
    }
    region.querySelectorAll(SCROLLING).forEach((element, nth) => {
      if (scrolled[nth]) [element.scrollLeft, element.scrollTop] = scrolled[nth];
    });
    if (focus) found(region, focus)?.focus({ preventScroll: true });
  }

  /* Identify the focused element by its href or value, and by its index among the focusable elements. */
  function place(region, element) {
    return { name: nameOf(element), nth: [...region.querySelectorAll(FOCUSABLE)].indexOf(element) };
  }

  function nameOf(element) {
    return element.getAttribute("href") ?? element.getAttribute("value");
  }

  function found(region, { name, nth }) {
    const all = [...region.querySelectorAll(FOCUSABLE)];
    const same = name === null ? [] : all.filter((candidate) => nameOf(candidate) === name);
    if (same.length) return same.includes(all[nth]) ? all[nth] : same[0];
    return all[Math.min(nth, all.length - 1)];
  }

  button.addEventListener("click", () => {
    paused = !paused;
    remember();
    show();
    say("");
    if (paused) stop();
    else refresh();
  });
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) stop();
    else refresh();
  });
  addEventListener("pagehide", stop);
  addEventListener("pageshow", (event) => {
    if (event.persisted) refresh();
  });

  show();
  wait(INTERVAL_MS);
})();

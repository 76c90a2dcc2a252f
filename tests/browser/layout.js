/*
 * Returns the layout faults of the open page, as sentences. The rules compare rendered boxes, so they hold for any markup
 * and stylesheet that a Django version brings.
 */
() => {
  // Blocks that fill the width of their column.
  const WIDE = `.pgbus-tabs, #toolbar, .results, #result_list, .pgbus-scroll, .pgbus-table, .pgbus-cards,
    :is(.pgbus-facts, .pgbus-attempts):not(.pgbus-job-top > *), .pgbus-job-top,
    .pgbus-standing, .pgbus-warnings, .pgbus-charts`;
  // Blocks that have no other block beside them in their column.
  const STACKED = `${WIDE}, h1, .pgbus-titles h2, .paginator, .pgbus-pager, .pgbus-note, .pgbus-empty,
    .pgbus-choice, .pgbus-confirm > p, #change-history`;
  const COLUMNS = ".pgbus-chart, .pgbus-main, .pgbus-all-pages, .pgbus-job-top > *";
  const SLACK = 1; // pixels, for rounding
  const SHARE = 0.85; // of the column's width; the rest allows for padding and gaps

  const content = document.querySelector("#content");
  const all = (selector) => [...content.querySelectorAll(selector)].filter((one) => one.checkVisibility());
  const name = (one) => one.localName + (one.id ? `#${one.id}` : [...one.classList].map((word) => `.${word}`).join(""));
  const column = (one) => one.parentElement.closest(COLUMNS) ?? content;
  const box = (one) => {
    if (!one.matches("h1, h2")) return one.getBoundingClientRect();
    const text = new Range(); // Django floats the object tools over the empty end of the heading.
    text.selectNodeContents(one);
    return text.getBoundingClientRect();
  };
  const shared = (a, b, from, to) => Math.min(a[to], b[to]) - Math.max(a[from], b[from]) > SLACK;
  const sameRow = (a, b) => shared(box(a), box(b), "top", "bottom");
  const faults = [];

  const overflow = document.documentElement.scrollWidth - innerWidth;
  if (overflow > 0) faults.push(`the page is ${overflow}px wider than the window`);

  for (const one of all(WIDE)) {
    const style = getComputedStyle(column(one));
    const room = column(one).clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
    if (box(one).width < SHARE * room) faults.push(`${name(one)} takes ${Math.round(box(one).width)}px of ${Math.round(room)}px`);
  }

  for (const one of all(".pgbus-search, .pgbus-refresh")) {
    if (!one.closest(".pgbus-toolbar, .change-form")) faults.push(`${name(one)} is outside the toolbar`);
  }

  for (const card of all(".pgbus-cards > li")) {
    const endsRow = !card.nextElementSibling || !sameRow(card, card.nextElementSibling);
    if (endsRow && box(card.parentElement).right - box(card).right > SLACK) faults.push("a row of cards has a hole");
  }

  const lastTool = all(".pgbus-tools a").at(-1);
  if (lastTool && innerWidth > 1024 && box(lastTool).right < SHARE * box(content).right) {
    faults.push("the object tools are not at the end of the title's row");
  }

  // A table may be larger than the block that scrolls it, so that block stands for it.
  const blocks = all(`${STACKED}, ${COLUMNS}, .pgbus-tools a`).filter((one) => one.localName !== "table");
  blocks.forEach((a, index) => {
    if (box(a).right > box(content).right + SLACK) faults.push(`${name(a)} extends beyond the content`);
    for (const b of blocks.slice(index + 1)) {
      if (a.contains(b) || !sameRow(a, b)) continue;
      if (shared(box(a), box(b), "left", "right")) faults.push(`${name(a)} overlaps ${name(b)}`);
      else if (a.matches(STACKED) && b.matches(STACKED) && column(a) === column(b)) faults.push(`${name(a)} is beside ${name(b)}`);
    }
  });
  return faults;
}

/*
 * Runs axe-core, which must be loaded, on the open page and returns its violations as strings.
 *
 * axe's time grows with the number of elements, mostly for colour contrast. Unless `whole` is set, it therefore skips what
 * only repeats: Django's header and sidebar, and each table row with the same markup as an earlier row of its table.
 */
async (whole) => {
  // Django's own breadcrumbs before 6.1 distinguish links from text by colour alone.
  const exclude = [...document.querySelectorAll(whole ? "div.breadcrumbs" : "div.breadcrumbs, #header, #nav-sidebar")];
  // The length of a link's text counts, because it decides the size of the target.
  const shape = (one) => [
    one.localName,
    one.getAttribute("class"),
    one.getAttributeNames(),
    Math.min(one.textContent.trim().length, one.localName === "a" ? 4 : 1),
    [...one.children].map(shape),
  ];
  for (const body of whole ? [] : document.querySelectorAll("tbody")) {
    const seen = new Set();
    for (const row of body.rows) {
      const key = JSON.stringify([row.sectionRowIndex % 2, shape(row)]); // rows alternate in colour
      if (seen.has(key)) exclude.push(row);
      seen.add(key);
    }
  }
  const { violations } = await axe.run(
    { include: [document.body], exclude },
    { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"], resultTypes: ["violations"], preload: false },
  );
  return violations.flatMap((violation) => violation.nodes.map((node) => `${violation.id}: ${node.html}`));
}

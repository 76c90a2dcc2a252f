/* Keep a job list usable after refresh.js has replaced its rows. */
(() => {
  "use strict";

  let bound = true;

  /*
   * Django's actions.js binds to the checkboxes that exist when it is called, and its listeners on the document keep them
   * alive. Calling it only when the user turns to the list keeps a page that refreshes all night from growing.
   */
  function bind(event) {
    if (bound || !event.target.closest?.("#changelist-form")) return;
    bound = true;
    const boxes = document.querySelectorAll("tr input.action-select");
    if (boxes.length && window.Actions) window.Actions(boxes);
  }

  document.addEventListener("click", bind, true);
  document.addEventListener("pgbus:replaced", (event) => {
    if (event.target.querySelector("#result_list")) bound = false;
  });
})();

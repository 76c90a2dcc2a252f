// Keep a page's progress bar and its table of orders up to date.
"use strict";

// Call `update` with each event from the element's `data-url`. The source reconnects and resumes by itself.
function follow(element, update) {
  if (!element) return;
  const source = new pgbus.EventSource(element.dataset.url);
  const reload = () => {
    source.close();
    location.reload();
  };
  source.onmessage = (event) => update(element, JSON.parse(event.data));
  source.addEventListener("done", reload); // The job has ended, and the new page shows its outcome.
  source.addEventListener("reset", reload); // Entries may have been missed.
  // Every response ends with an `error` event. A second one in a row means that the request failed, as after a logout.
  const notice = document.querySelector("#stopped");
  let errors = 0;
  source.onerror = () => {
    if (++errors > 1) notice.hidden = false;
  };
  source.onopen = () => {
    errors = 0;
    notice.hidden = true;
  };
}

follow(document.querySelector("progress[data-url]"), (bar, job) => {
  if (!job.total) return; // The job has not reported any progress yet.
  bar.value = job.percent;
  document.querySelector("#message").textContent = `${job.done} of ${job.total} ${bar.dataset.unit} (${job.percent}%).`;
});

follow(document.querySelector("#orders"), (table, order) => {
  const id = `order-${order.order_id}`;
  if (document.getElementById(id)) return; // The page was rendered with this order.
  const row = table.insertRow(0);
  row.id = id;
  for (const value of [order.order_id, order.day, order.amount]) row.insertCell().textContent = value;
  if (table.rows.length > table.dataset.maxRows) table.deleteRow(-1);
});

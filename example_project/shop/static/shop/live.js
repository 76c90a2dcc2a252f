// Keep a page's progress bar and its table of orders up to date.
"use strict";

// Call `update` with each event from the element's `data-url`. EventSource reconnects and resumes by itself.
function follow(element, update) {
  if (!element) return;
  const source = new EventSource(element.dataset.url);
  const reload = () => {
    source.close();
    location.reload();
  };
  source.onmessage = (event) => update(element, JSON.parse(event.data));
  source.addEventListener("done", reload); // The job has ended, and the new page shows its outcome.
  source.addEventListener("reset", reload); // Entries may have been missed.
  source.onerror = () => {
    // EventSource gives up if the server refuses the request, for example after a logout.
    if (source.readyState === EventSource.CLOSED) document.querySelector("#stopped").hidden = false;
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

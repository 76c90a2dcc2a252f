// Update the progress bar of an export, and reload the page when the export has ended.
"use strict";

const POLL_MILLISECONDS = 500;
const bar = document.querySelector("progress");
const message = document.querySelector("#message");

async function poll() {
  try {
    const response = await fetch(bar.dataset.url);
    // The session has ended or the export was deleted. The reloaded page says which.
    if (response.redirected || response.status === 404) return location.reload();
    const status = await response.json();
    if (!status.is_active) return location.reload();
    bar.max = status.total || 1;
    bar.value = status.done;
    message.textContent = status.message;
  } catch {
    message.textContent = "Could not read the progress. Trying again.";
  }
  setTimeout(poll, POLL_MILLISECONDS);
}

setTimeout(poll, POLL_MILLISECONDS);

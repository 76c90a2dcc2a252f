/*
 * Send each POST form of a pgbus admin page once. A double click on Run again would otherwise enqueue two jobs.
 *
 * No button is disabled, because the browser would then omit its name and value. The listeners are on the document, so
 * they work before the page has finished loading, and after refresh.js has replaced a button.
 */
(() => {
  "use strict";

  // Not every browser reports that the user has stopped a request, so the forms also work again after this time.
  const MAX_WAIT_MS = 30000;

  let isSending = false;
  let timer = 0;

  function isPostForm(form) {
    return Boolean(form?.matches("form[method=post]"));
  }

  function allowSending() {
    isSending = false;
    clearTimeout(timer);
  }

  document.addEventListener("submit", (event) => {
    if (!isPostForm(event.target) || event.defaultPrevented) return;
    if (isSending) {
      event.preventDefault();
      return;
    }
    isSending = true;
    timer = setTimeout(allowSending, MAX_WAIT_MS);
  });

  // The second click of a double click can hit a button that has only just appeared, as Continue does in place of Stop.
  function ignoreSecondClick(event) {
    const isSecondClick = event.detail > 1;
    const button = event.target.closest("[type=submit]");
    if (isSecondClick && isPostForm(button?.form)) {
      event.preventDefault();
      event.stopPropagation();
    }
  }
  document.addEventListener("click", ignoreSecondClick, { capture: true });

  // Back can restore the page as it was left, and the browser's Stop button keeps it open.
  addEventListener("pageshow", (event) => {
    if (event.persisted) allowSending();
  });
  window.navigation?.addEventListener("navigate", (event) => {
    if (event.formData) event.signal.addEventListener("abort", allowSending);
  });
})();

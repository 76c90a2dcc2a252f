// pgbus.EventSource has the interface of EventSource. Unlike the browser's, it reconnects after any failure, and holds no
// connection while its page is hidden or left. It uses fetch(), because a new EventSource cannot send Last-Event-ID.
(() => {
  "use strict";

  const STATES = { CONNECTING: 0, OPEN: 1, CLOSED: 2 };
  const RETRY_MS = 1000;
  const MAX_BACKOFF_MS = 20000;
  const REPEATED_RESET_MS = 30000;
  const SILENCE_MS = 60000; // The server sends comments far more often, so such a silent connection is dead.

  // A cached page comes back from a reload with the same outdated position. Wait longer each time, until the cache expires.
  function resetDelay(url) {
    try {
      const key = `pgbus.reset ${new URL(url).pathname}`;
      const last = JSON.parse(sessionStorage.getItem(key));
      const isRepeated = last?.url === url && Date.now() < last.at + REPEATED_RESET_MS;
      const delay = isRepeated ? Math.min(2 * last.delay || REPEATED_RESET_MS, 3600000) : 0;
      sessionStorage.setItem(key, JSON.stringify({ url, delay, at: Date.now() + delay }));
      return delay;
    } catch {
      return 0; // The user has blocked storage.
    }
  }

  class LiveSource extends EventTarget {
    #url;
    #withCredentials;
    #state = STATES.CONNECTING;
    #lastId = "";
    #retryMs = RETRY_MS;
    #failures = 0;
    #request = null; // the AbortController of the current request
    #timer; // for the next request, or for the silence of the current one
    #listening = new AbortController();

    constructor(url, options) {
      super();
      this.#url = new URL(url, document.baseURI).href;
      this.#withCredentials = Boolean(options?.withCredentials);
      for (const type of ["open", "message", "error"]) {
        this[`on${type}`] = null;
        this.addEventListener(type, (event) => this[`on${type}`]?.(event));
      }
      // A page in the back/forward cache would keep its connection, and HTTP/1.1 allows only six to a host.
      const { signal } = this.#listening;
      const followPage = () => (document.hidden ? this.#disconnect() : this.#connect());
      document.addEventListener("visibilitychange", followPage, { signal });
      window.addEventListener("pageshow", followPage, { signal });
      window.addEventListener("pagehide", () => this.#disconnect(), { signal });
      followPage();
    }

    get url() {
      return this.#url;
    }

    get withCredentials() {
      return this.#withCredentials;
    }

    get readyState() {
      return this.#state;
    }

    close() {
      this.#listening.abort();
      this.#disconnect();
      this.#state = STATES.CLOSED;
    }

    #disconnect() {
      clearTimeout(this.#timer);
      this.#request?.abort();
      this.#request = null;
      this.#state = STATES.CONNECTING;
    }

    async #connect() {
      if (this.#request) return;
      const request = (this.#request = new AbortController());
      let response;
      try {
        this.#expectData();
        response = await fetch(this.#url, {
          // Without the wildcard, a view that negotiates its content type would answer 406.
          headers: { Accept: "text/event-stream, */*;q=0.1", ...(this.#lastId && { "Last-Event-ID": this.#lastId }) },
          credentials: this.#withCredentials ? "include" : "same-origin",
          cache: "no-store",
          signal: request.signal,
        });
        await this.#read(response, request.signal);
        this.#failures = 0;
      } catch {
        if (request === this.#request) this.#failures += 1;
      }
      if (request !== this.#request) return; // The source was closed, or the page was hidden.
      if (response?.status === 204) this.close();
      else this.#reconnectLater();
      this.dispatchEvent(new Event("error"));
    }

    #reconnectLater() {
      this.#disconnect();
      const backoff = Math.min(RETRY_MS * 2 ** this.#failures, MAX_BACKOFF_MS);
      const delay = this.#failures ? Math.max(this.#retryMs, backoff) * (0.5 + Math.random()) : this.#retryMs;
      this.#timer = setTimeout(() => this.#connect(), delay);
    }

    #expectData() {
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => this.#request.abort(), SILENCE_MS);
    }

    async #read(response, signal) {
      signal.throwIfAborted();
      if (response.status !== 200 || !/^text\/event-stream\b/i.test(response.headers.get("Content-Type"))) {
        throw new TypeError("The response is not an event stream.");
      }
      this.#state = STATES.OPEN;
      this.dispatchEvent(new Event("open"));
      const { origin } = new URL(response.url || this.#url);
      let [id, type, data] = [this.#lastId, "", []];
      for await (const line of this.#lines(response, signal)) {
        signal.throwIfAborted(); // A listener may have called close().
        const [, field, value] = /^([^:]*):? ?(.*)$/s.exec(line);
        if (field === "data") data.push(value);
        else if (field === "event") type = value;
        else if (field === "id") id = value;
        else if (field === "retry" && /^\d+$/.test(value)) this.#retryMs = Number(value);
        else if (!line) {
          const isUrlOutdated = type === "reset" && !this.#lastId;
          this.#lastId = id; // Only now, so that the server repeats an event that was cut off.
          if (data.length) {
            this.#failures = 0;
            const event = new MessageEvent(type || "message", { data: data.join("\n"), lastEventId: id, origin });
            const delay = isUrlOutdated ? resetDelay(this.#url) : 0;
            if (delay) setTimeout(() => this.#state === STATES.CLOSED || this.dispatchEvent(event), delay);
            else this.dispatchEvent(event);
          }
          [type, data] = ["", []];
        }
      }
    }

    async *#lines(response, signal) {
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let [rest, endedWithCR] = ["", false];
      for (;;) {
        const { done, value } = await reader.read();
        signal.throwIfAborted();
        if (done) return;
        this.#expectData();
        const lines = (endedWithCR ? value.replace(/^\n/, "") : value).split(/\r\n?|\n/);
        lines[0] = rest + lines[0];
        [rest, endedWithCR] = [lines.pop(), value.endsWith("\r")];
        yield* lines;
      }
    }
  }

  Object.assign(LiveSource, STATES);
  Object.assign(LiveSource.prototype, STATES);
  window.pgbus = { ...window.pgbus, EventSource: LiveSource };
})();

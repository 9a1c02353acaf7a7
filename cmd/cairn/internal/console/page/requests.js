// Helpers that keep a reply from outliving the state for which it was requested.

// latest returns a function that starts a request, and returns its AbortSignal. Starting another
// request aborts the signal, and the earlier caller must then discard its reply.
export function latest() {
  let controller;
  return () => {
    controller?.abort();
    controller = new AbortController();
    return controller.signal;
  };
}

// Poller repeats a request at an interval, one at a time. load gets an AbortSignal; see latest.
export class Poller {
  #start = latest();
  #due = 0;

  constructor(interval, load) {
    Object.assign(this, { interval, load });
  }

  // tick loads if the interval has passed since the last reply.
  tick() {
    if (Date.now() >= this.#due) this.now();
  }

  // now loads at once, and discards the reply to a request in progress.
  async now() {
    const signal = this.#start();
    this.#due = Infinity;
    try {
      await this.load(signal);
    } finally {
      if (!signal.aborted) this.#due = Date.now() + this.interval;
    }
  }
}

// The client of the admin API. Server-sent events are read through fetch, because an
// EventSource cannot send the token in a header, and a token in an address ends
// up in logs.

const KEY = 'subak-token';
const TIMEOUT = 30000; // ms per request; long, because the page matters most on an overloaded node

// The token lives in sessionStorage: this tab only, gone with it.
export const token = {
  get: () => sessionStorage.getItem(KEY) ?? '',
  set: (value) => sessionStorage.setItem(KEY, value),
  clear: () => sessionStorage.removeItem(KEY),
};

// Refused is a response that is not 2xx; status is its HTTP status.
export class Refused extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

// inPlainWords replaces an error of the browser, whose text is meant for programmers.
function inPlainWords(cause) {
  const late = 'the node did not respond in time';
  const words = { AbortError: late, TimeoutError: late, SyntaxError: 'the response is not from a node' };
  throw new Error(words[cause.name] ?? 'the node cannot be reached', { cause });
}

// Paths are relative and cookies are sent: the page may be under any path of a proxy,
// behind its login.
async function request(path, options = {}) {
  const headers = options.body ? { 'Content-Type': 'application/json' } : {};
  if (/\p{Cc}/u.test(token.get())) throw new Refused(401, 'a token has no control characters');
  // The node compares a token's UTF-8, and fetch takes one character for each byte.
  if (token.get()) headers.Authorization = `Bearer ${Array.from(new TextEncoder().encode(token.get()), (byte) => String.fromCharCode(byte)).join('')}`;
  const response = await fetch(path, { ...options, headers, cache: 'no-store', credentials: 'same-origin' }).catch(inPlainWords);
  if (response.ok) return response;
  let message = `HTTP ${response.status}`;
  try {
    message = (await response.json()).error || message;
  } catch {
    // The body is not JSON and may come from a proxy, so report only the HTTP status.
  }
  throw new Refused(response.status, message);
}

// get fetches JSON, giving up after TIMEOUT.
export async function get(path, query = {}) {
  const search = new URLSearchParams(query).toString();
  const response = await request(search ? `${path}?${search}` : path, { signal: AbortSignal.timeout(TIMEOUT) });
  return response.json().catch(inPlainWords);
}

// post sends a POST, with an optional JSON body, and fetches JSON.
export async function post(path, body) {
  return (await request(path, { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT) })).json().catch(inPlainWords);
}

// parser returns a function that takes pieces of an event stream and calls
// emit({event, id, data}) for each whole event.
export function parser(emit) {
  let rest = '';
  return (piece) => {
    const blocks = (rest + piece).split('\n\n');
    rest = blocks.pop();
    for (const block of blocks) {
      const event = { event: 'message', id: '', data: '' };
      for (const line of block.split('\n')) {
        const at = line.indexOf(': ');
        if (at > 0) event[line.slice(0, at)] = line.slice(at + 2);
      }
      if (event.data) emit(event);
    }
  };
}

const SILENCE = 5000; // ms without a byte after which a stream counts as dead
const WAITS = [500, 1000, 2000, 4000]; // ms before a new attempt; the last value repeats

// Stream keeps one event stream open and reconnects as needed. Its handlers are
// status(status, millis), history(history), stopping(), down(error) and refused(error).
// After refused (a 401) it stops until open is called again.
export class Stream {
  constructor(handlers) {
    this.handlers = handlers;
    this.run = 0; // incremented by open; a reader with an older number stops
  }

  // open starts over, asking for a page and the details of one budget.
  open(query) {
    const run = ++this.run;
    this.abort?.abort();
    this.loop(run, query);
  }

  close() {
    this.run++;
    this.abort?.abort();
  }

  async loop(run, query) {
    for (let attempt = 0; run === this.run; attempt++) {
      try {
        await this.read(query, () => { attempt = 0; });
        throw new Error('the node closed the stream');
      } catch (error) {
        if (run !== this.run) return;
        if (error instanceof Refused && error.status === 401) {
          this.handlers.refused(error);
          return;
        }
        this.handlers.down(error);
      }
      await new Promise((resolve) => setTimeout(resolve, WAITS[Math.min(attempt, WAITS.length - 1)]));
    }
  }

  // read reads one stream to its end; alive is called for each piece.
  async read(query, alive) {
    const abort = new AbortController();
    this.abort = abort;
    let watchdog = setTimeout(() => abort.abort(), SILENCE);
    try {
      const response = await request(`v1/events?${new URLSearchParams(query)}`, { signal: abort.signal });
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      const feed = parser((event) => this.emit(event));
      for (;;) {
        const { value, done } = await reader.read().catch(inPlainWords);
        if (done) return;
        clearTimeout(watchdog);
        watchdog = setTimeout(() => abort.abort(), SILENCE);
        alive();
        if (this.abort === abort) feed(value);
      }
    } finally {
      clearTimeout(watchdog);
    }
  }

  emit({ event, id, data }) {
    const value = JSON.parse(data);
    if (event === 'status') this.handlers.status(value, Number(id));
    else if (event === 'history') this.handlers.history(value);
    else if (event === 'stopping') this.handlers.stopping();
  }
}

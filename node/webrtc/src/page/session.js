// @ts-check
// Shared by reader.js and publisher.js, and prepended to each when served. It creates and monitors a WHIP (RFC 9725) or WHEP
// session, and reconnects to the same node or another one.
//
// A Connection is one attempt, from the offer to its end. It ends with a Trouble, which holds a message for the user and says
// whether to try another node. Only the loop in WeftSession decides what happens next.

/** Interval between statistics polls, in milliseconds. */
const POLL_INTERVAL = 250;
/** Milliseconds without a packet after which the node is asked whether it still has the session. */
const SILENCE = 1000;
/** Milliseconds without a packet before the user is told about a stall. */
const STALL = 2000;
/** Milliseconds without any packet, including ICE checks, before the connection is abandoned. */
const DEAD_TIMEOUT = 6000;
/** Response timeouts in milliseconds, with and without another node to fall back to. */
const RESPONSE_TIMEOUT = 700;
const RESPONSE_TIMEOUT_SINGLE = 3000;
/** The response timeout while the browser may be prompting for a password. */
const PROMPT_TIMEOUT = 60000;
/** The offer timeout in milliseconds. It is long because a node may wait for a path that it has just learned about. */
const OFFER_TIMEOUT = 10000;
/** Milliseconds allowed between the answer and an established connection. */
const CONNECT_TIMEOUT = 5000;
/** Milliseconds for which ICE candidates are batched into one request. */
const CANDIDATE_BATCH_DELAY = 30;

const pause = (/** @type {number} */ milliseconds) => new Promise((done) => { setTimeout(done, milliseconds); });

/**
 * The entries of a Link header (RFC 8288): `[{ target, rel, username, … }]`.
 * @param {string | null} header
 */
function links(header) {
  /** @type {Record<string, string>[]} */
  const found = [];
  for (const [, target, rest] of (header || '').matchAll(/<([^>]*)>((?:\s*;\s*[\w*-]+(?:\s*=\s*(?:"(?:\\.|[^"\\])*"|[^\s",;]*))?)*)/g)) {
    /** @type {Record<string, string>} */
    const entry = { target };
    for (const [, name, quoted, token] of rest.matchAll(/;\s*([\w*-]+)(?:\s*=\s*(?:"((?:\\.|[^"\\])*)"|([^\s",;]*)))?/g)) {
      entry[name.toLowerCase()] = quoted === undefined ? token || '' : quoted.replace(/\\(.)/g, '$1');
    }
    found.push(entry);
  }
  return found;
}

/**
 * ICE servers of a Link header (RFC 9725 section 4.6).
 * @param {string | null} header
 */
const iceServers = (header) => links(header).filter(({ rel }) => rel === 'ice-server').map(({ target, username, credential }) => (
  username === undefined ? { urls: target } : { urls: target, username, credential }
));

/**
 * Sends a request to a node. Throws a Trouble if there is no response in time.
 * @param {URL} url
 * @param {number} milliseconds
 * @param {RequestInit} request
 */
async function ask(url, milliseconds, request) {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), milliseconds);
  try {
    return await fetch(url, { cache: 'no-store', ...request, signal: limit.signal });
  } catch {
    throw Trouble.unanswered(url);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Converts an error response into a Trouble.
 * @param {Response} response
 * @param {'whip' | 'whep'} kind
 * @param {boolean} isKnown whether the request had credentials
 */
async function refusal(response, kind, isKnown) {
  let words = (await response.text().catch(() => '')).trim();
  try {
    words = JSON.parse(words).error || words;
  } catch {
    // Not JSON, so use the text as is.
  }
  const { status } = response;
  if ([401, 403, 429].includes(status)) return Trouble.answered(status, words, isKnown);
  const isDeclined = kind === 'whip' && status >= 400 && status < 500;
  return isDeclined ? new Trouble('The server rejected the stream', { more: `Server message: ${words || status}.` }) : Trouble.answered(status, words);
}

/**
 * Returns the session URL. Behind a proxy with a path prefix, the server's `Location` lacks that prefix. So if the `ID` header
 * identifies the server as Weft, the URL is built relative to the endpoint.
 * @param {Response} response
 * @param {'whip' | 'whep'} kind
 */
function sessionAddress(response, kind) {
  const endpoint = new URL(response.url);
  const named = new URL(response.headers.get('Location') || '', endpoint);
  const [, secret] = named.pathname.match(new RegExp(`/${kind}/([^/]+)$`)) || [];
  return secret && response.headers.has('ID') ? new URL(`${endpoint.pathname}/${secret}`, endpoint) : named;
}

/** One session with one node. */
class Connection {
  /** The session URL, once the session exists. @type {URL | null} */
  location = null;
  etag = '*';
  /** The stream's codecs that this browser does not support. @type {string[]} */
  leftOut = [];
  /** The ICE credentials that start each trickle request. */
  fragment = '';
  /** The attribute that has told the node the size of the video on the screen. */
  size = '';
  /** @type {string[]} */
  medias = [];
  /** Candidates not yet sent. @type {RTCIceCandidate[]} */
  waiting = [];
  isOver = false;
  pc = new RTCPeerConnection({ bundlePolicy: 'max-bundle' });
  /** Fails the connection. @type {(trouble: unknown) => void} */
  fail = () => {};
  /** @type {Promise<never>} */
  lost = new Promise((_, fail) => { this.fail = fail; });

  /**
   * @param {URL} endpoint the WHIP or WHEP endpoint
   * @param {Record<string, string>} headers
   * @param {Roles} roles
   */
  constructor(endpoint, headers, roles) {
    this.endpoint = endpoint;
    this.headers = headers;
    this.roles = roles;
    this.lost.catch(() => {});
  }

  /**
   * Awaits a promise, but rejects if the connection ends first.
   * @template T
   * @param {Promise<T>} promise
   */
  orEnd(promise) {
    return Promise.race([this.lost, promise]);
  }

  /**
   * @param {URL} url
   * @param {number} milliseconds
   * @param {RequestInit} request
   */
  ask(url, milliseconds, request) {
    return ask(url, milliseconds, { ...request, headers: { ...this.headers, ...request.headers } });
  }

  /**
   * Negotiates the session and waits until it is connected.
   * @param {number} patience the response timeout in milliseconds
   * @param {(links: string | null) => void} learn receives the Link header of each response
   */
  async open(patience, learn) {
    const { pc, roles, endpoint } = this;
    await this.orEnd(roles.prepare(pc));
    const options = this.ask(endpoint, patience, { method: 'OPTIONS' });
    const [about, offer] = await this.orEnd(Promise.all([options, pc.createOffer()]));
    if (about.status === 401 || about.status === 403) throw await this.refused(about);
    learn(about.headers.get('Link'));
    const servers = iceServers(about.headers.get('Link'));
    if (servers.length) pc.setConfiguration({ ...pc.getConfiguration(), iceServers: servers });
    await this.orEnd(this.describe(offer));
    const response = await this.orEnd(this.post(learn));
    learn(response.headers.get('Link'));
    const sdp = roles.editAnswer(await this.orEnd(response.text()));
    await this.orEnd(pc.setRemoteDescription({ type: 'answer', sdp }));
    this.trickle();
    await this.orEnd(Promise.all([roles.answered(pc), this.established(sdp)]));
  }

  /** @param {Response} response */
  refused(response) {
    return refusal(response, this.roles.kind, Boolean(this.headers.Authorization));
  }

  /** @param {RTCSessionDescriptionInit} offer */
  async describe(offer) {
    const { pc } = this;
    let timer = 0;
    pc.onicecandidate = ({ candidate }) => {
      if (candidate && candidate.candidate) this.waiting.push(candidate);
      if (!timer) timer = window.setTimeout(() => { timer = 0; this.trickle(); }, CANDIDATE_BATCH_DELAY);
    };
    await pc.setLocalDescription({ type: 'offer', sdp: this.roles.editOffer(offer.sdp || '') });
    const lines = (pc.localDescription ? pc.localDescription.sdp : '').split('\r\n');
    const first = (/** @type {string} */ start) => lines.find((line) => line.startsWith(start));
    this.fragment = `${first('a=ice-ufrag:')}\r\n${first('a=ice-pwd:')}\r\n`;
    this.medias = lines.filter((line) => line.startsWith('m='));
  }

  /** @param {(links: string | null) => void} learn */
  async post(learn) {
    this.size = this.#currentSize();
    const response = await this.ask(this.endpoint, OFFER_TIMEOUT, {
      method: 'POST', headers: { 'Content-Type': 'application/sdp' }, body: this.pc.localDescription && this.pc.localDescription.sdp + this.size,
    });
    // The Fetch standard lets a browser strip credentials when a draining or full node redirects to another origin.
    if (response.redirected && response.status === 401) {
      learn(`<${response.url}>; rel="alternate"`);
      throw new Trouble('Redirected to another server', { more: 'Connecting…', elsewhere: true });
    }
    if (response.status !== 201) throw await this.refused(response);
    this.location = sessionAddress(response, this.roles.kind);
    this.etag = response.headers.get('ETag') || '*';
    this.leftOut = (response.headers.get('Weft-Left-Out') || '').split(', ').filter(Boolean);
    // The connection was closed while the request was in flight, so delete the new session.
    if (this.isOver) this.leave({});
    return response;
  }

  #currentSize() {
    const element = this.roles.element;
    if (!element || !element.clientWidth || !element.clientHeight) return '';
    // Beyond two device pixels, a larger rendition shows nothing more.
    const pixels = (/** @type {number} */ length) => Math.min(Math.round(length * Math.min(window.devicePixelRatio, 2)), 0xffff);
    return `a=weft-size:${pixels(element.clientWidth)}x${pixels(element.clientHeight)}\r\n`;
  }

  /** Tells the node when the size has changed, so that it can send another rendition. */
  #sendSize() {
    const size = this.#currentSize();
    if (!size || size === this.size || !this.location) return;
    this.size = size;
    // The next `PATCH` repeats a size that is lost.
    this.patch(this.location, [], OFFER_TIMEOUT).catch(() => {});
  }

  /** Sends the pending candidates once the session exists (RFC 9725 section 4.3.2). */
  trickle() {
    if (this.location && this.waiting.length) this.patch(this.location, this.waiting.splice(0), OFFER_TIMEOUT).catch(this.fail);
  }

  /**
   * Sends candidates. With an empty list, it only checks that the session still exists.
   * @param {URL} session
   * @param {RTCIceCandidate[]} candidates
   * @param {number} milliseconds
   */
  async patch(session, candidates, milliseconds) {
    let body = this.fragment + this.size;
    this.medias.forEach((media, index) => {
      const own = candidates.filter((one) => one.sdpMLineIndex === index);
      if (!own.length) return;
      body += `${media}\r\na=mid:${own[0].sdpMid}\r\n${own.map((one) => `a=${one.candidate}\r\n`).join('')}`;
    });
    const response = await this.ask(session, milliseconds, {
      method: 'PATCH', headers: { 'Content-Type': 'application/trickle-ice-sdpfrag', 'If-Match': this.etag }, body,
    });
    if (response.status === 404 || response.status === 410) throw Trouble.of('ended');
  }

  /**
   * @param {string} sdp the answer
   * @returns {Promise<void>}
   */
  established(sdp) {
    const { pc, endpoint: { hostname } } = this;
    const candidates = sdp.matchAll(/^a=candidate:\S+ 1 (\w+) \d+ \S+ (\d+) /gm);
    const ports = [...new Set([...candidates].map(([, by, port]) => `${by.toUpperCase()} port ${port}`))];
    const words = ports.length
      ? `${ports.join(' or ')} of ${hostname} cannot be reached from here`
      : `${hostname} did not announce an address for media`;
    return new Promise((done, fail) => {
      const failed = () => fail(new Trouble(words, { more: 'Video and audio need this connection. Trying again…', elsewhere: true }));
      const timer = setTimeout(failed, CONNECT_TIMEOUT);
      const look = () => {
        if (['new', 'connecting'].includes(pc.connectionState)) return;
        clearTimeout(timer);
        if (pc.connectionState === 'connected') done();
        else failed();
      };
      pc.onconnectionstatechange = look;
      look();
    });
  }

  /**
   * Monitors the connection until it ends.
   * @param {() => number} patience returns the response timeout in milliseconds
   * @param {(state: State, trouble: Trouble | null) => void} say receives state updates
   * @returns {Promise<never>}
   */
  async watch(patience, say) {
    const { pc, roles } = this;
    const media = new ProgressCounter();
    const way = new ProgressCounter();
    let asked = media.at;
    let isAsking = false;
    const look = () => {
      if (['failed', 'closed'].includes(pc.connectionState)) this.fail(Trouble.of('ended'));
    };
    pc.onconnectionstatechange = look;
    look();
    for (;;) {
      await this.orEnd(pause(POLL_INTERVAL));
      this.#sendSize();
      const stats = [...(await this.orEnd(pc.getStats())).values()];
      way.see(sum(stats, 'candidate-pair', ['bytesReceived', 'responsesReceived']));
      if (media.see(roles.progress(stats))) say('playing', null);
      else if (media.age() > STALL) say('quiet', media.count ? roles.silence : roles.patience);
      if (way.age() > DEAD_TIMEOUT) throw Trouble.of('silent', { elsewhere: true });
      if (!this.location || isAsking || Math.min(media.age(), performance.now() - asked) < SILENCE) continue;
      asked = performance.now();
      isAsking = true;
      // If the node responds, only the stream has stalled.
      this.patch(this.location, [], patience()).then(() => { isAsking = false; }, this.fail);
    }
  }

  /**
   * Closes the connection and deletes the session on the node (RFC 9725 section 4.2).
   * @param {RequestInit} how
   */
  close(how) {
    this.isOver = true;
    this.fail(new Trouble(''));
    this.pc.close();
    this.leave(how);
  }

  /** @param {RequestInit} how */
  leave(how) {
    if (this.location) fetch(this.location, { method: 'DELETE', headers: this.headers, ...how }).catch(() => {});
    this.location = null;
  }
}

/** A counter and the time it last increased. */
class ProgressCounter {
  count = 0;
  at = performance.now();

  /** @param {number} count */
  see(count) {
    if (count <= this.count) return false;
    this.count = count;
    this.at = performance.now();
    return true;
  }

  age() { return performance.now() - this.at; }
}

/**
 * Sums the named fields over all statistics of a type.
 * @param {any[]} stats
 * @param {string} type
 * @param {string[]} names
 * @returns {number}
 */
const sum = (stats, type, names) => stats.filter((one) => one.type === type)
  .reduce((all, one) => names.reduce((more, name) => more + (one[name] || 0), all), 0);

/**
 * @typedef {'connecting' | 'connected' | 'playing' | 'quiet' | 'waiting' | 'failed' | 'closed'} State
 *
 * @typedef {object} Roles the behavior that differs between WHIP and WHEP
 * @property {'whip' | 'whep'} kind
 * @property {Element} [element] shows the video
 * @property {(pc: RTCPeerConnection) => Promise<void>} prepare before the offer
 * @property {(sdp: string) => string} editOffer
 * @property {(sdp: string) => string} editAnswer
 * @property {(pc: RTCPeerConnection) => Promise<void>} answered
 * @property {(stats: any[]) => number} progress a counter that increases while media flows
 * @property {Trouble} silence the message shown when progress stops
 * @property {Trouble} patience the message shown if there has been no progress yet
 *
 * @typedef {object} SessionOptions
 * @property {string} [url] the endpoint
 * @property {string[]} [nodes] other nodes, tried when this one fails
 * @property {string | null} [user]
 * @property {string | null} [pass]
 * @property {string | null} [token]
 * @property {Record<string, string>} [headers] sent instead of those three
 * @property {(words: string) => void} [onError]
 * @property {(state: State, words: string, trouble: Trouble | null) => void} [onState]
 * @property {(codecs: string[]) => void} [onLeftOut]
 */

/** Maintains a connection, reconnecting as needed. */
class WeftSession {
  static Trouble = Trouble;
  static sum = sum;

  #roles;
  #options;
  /** @type {URL[]} */
  #endpoints;
  /** @type {Record<string, string>} */
  #headers = {};
  /** @type {Connection | null} */
  #connection = null;
  /** @type {State} */
  #state = 'closed';
  /** The last reported message. @type {Trouble | null} */
  #trouble = null;
  /** Ends the retry delay early. @type {(value?: unknown) => void} */
  #wake = () => {};
  #wasMade = false;
  /** A generation counter, incremented on each start and stop. It is odd while running. */
  #life = 0;
  #leave = () => this.#end({ keepalive: true });
  #back = (/** @type {PageTransitionEvent} */ event) => { if (event.persisted) this.start(); };

  /**
   * @param {Roles} roles
   * @param {SessionOptions} options
   */
  constructor(roles, options) {
    this.#roles = roles;
    this.#options = options;
    this.#endpoints = [new URL(options.url || `./${roles.kind}`, location.href)];
    for (const node of options.nodes || []) this.#know(node);
    this.#headers = options.headers || loginHeaders(options);
    this.start();
  }

  /** The endpoint in use. */
  get endpoint() { return this.#endpoints[0].href; }

  /** The current state: `connecting`, `connected`, `playing`, `quiet`, `waiting`, `failed` or `closed`. */
  get state() { return this.#state; }

  /** The current RTCPeerConnection, or null. */
  get connection() { return this.#connection && this.#connection.pc; }

  /** Restarts after `close` or a final error. */
  start() {
    if (this.#life % 2) return;
    this.#life += 1;
    window.addEventListener('pagehide', this.#leave);
    window.addEventListener('pageshow', this.#back);
    this.#run(this.#life);
  }

  /** Ends the session and lets the node know. */
  close() {
    window.removeEventListener('pageshow', this.#back);
    this.#end({});
  }

  /** @param {RequestInit} how */
  #end(how) {
    if (this.#life % 2 === 0) return;
    this.#life += 1;
    window.removeEventListener('pagehide', this.#leave);
    if (this.#connection) this.#connection.close(how);
    this.#connection = null;
    this.#wake();
    this.#say('closed', null);
  }

  /** @param {number} life */
  async #run(life) {
    const isOver = () => this.#life !== life;
    const patience = new Backoff();
    let untried = this.#endpoints.length - 1;
    while (!isOver()) {
      this.#say('connecting', this.#trouble);
      const { trouble, wasMade } = await this.#attempt(isOver);
      if (isOver()) return;
      if (trouble.final) {
        this.#life += 1;
        this.#say('failed', trouble);
        return;
      }
      if (wasMade) patience.reset();
      if (wasMade) untried = this.#endpoints.length - 1;
      if (trouble.elsewhere) this.#endpoints.push(...this.#endpoints.splice(0, 1));
      this.#say('waiting', trouble);
      // Try the next node immediately, and only back off after the last one.
      untried -= 1;
      if (trouble.elsewhere && untried >= 0) continue;
      untried = this.#endpoints.length - 1;
      await patience.pause(trouble, new Promise((done) => { this.#wake = done; }));
    }
  }

  /**
   * Opens one connection and monitors it until it ends.
   * @param {() => boolean} isOver
   * @returns {Promise<{ trouble: Trouble, wasMade: boolean }>}
   */
  async #attempt(isOver) {
    const patience = () => (this.#endpoints.length > 1 ? RESPONSE_TIMEOUT : RESPONSE_TIMEOUT_SINGLE);
    const mayAsk = !this.#wasMade && !this.#headers.Authorization && this.#endpoints[0].origin === location.origin;
    /**
     * @param {State} state
     * @param {Trouble | null} trouble
     */
    const say = (state, trouble) => { if (!isOver()) this.#say(state, trouble); };
    const connection = new Connection(this.#endpoints[0], this.#headers, this.#roles);
    this.#connection = connection;
    let wasMade = false;
    try {
      await connection.open(mayAsk ? PROMPT_TIMEOUT : patience(), (header) => this.#learn(header));
      wasMade = true;
      this.#wasMade = true;
      say('connected', null);
      if (!isOver() && this.#options.onLeftOut) this.#options.onLeftOut(connection.leftOut);
      return await connection.watch(patience, say);
    } catch (error) {
      connection.close({});
      if (error instanceof Trouble) return { trouble: error, wasMade };
      console.error(error);
      return { trouble: Trouble.of('other'), wasMade };
    }
  }

  /**
   * @param {State} state
   * @param {Trouble | null} trouble the message for the user
   */
  #say(state, trouble) {
    const words = trouble ? trouble.message : '';
    const before = this.#trouble ? this.#trouble.message : '';
    if (state === this.#state && words === before) return;
    this.#state = state;
    this.#trouble = trouble;
    if (words && words !== before && this.#options.onError) this.#options.onError(words);
    if (this.#options.onState) this.#options.onState(state, words, trouble);
  }

  /**
   * Adds a fallback node, given as a base URL or a full endpoint URL.
   * @param {string} node
   */
  #know(node) {
    const own = this.#endpoints[0];
    let url;
    try {
      url = new URL(node, own);
    } catch {
      return;
    }
    if (!/^https?:$/.test(url.protocol) || isMixed(url)) return;
    if (!url.pathname.endsWith(`/${this.#roles.kind}`)) url.pathname = url.pathname.replace(/\/$/, '') + own.pathname;
    if (!url.search) url.search = own.search;
    if (!this.#endpoints.some((one) => one.href === url.href)) this.#endpoints.push(url);
  }

  /** @param {string | null} header */
  #learn(header) {
    for (const { target, rel } of links(header)) if (rel === 'alternate') this.#know(target);
  }
}

window.WeftSession = window.WeftSession || WeftSession;

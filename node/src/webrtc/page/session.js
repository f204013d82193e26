// @ts-check
// What reader.js and publisher.js have in common, and what stands before each of them when they are served: a session of
// WHIP (RFC 9725) or WHEP that is made, watched, and made anew, on this node or on another one.
//
// A Connection is one attempt, from the offer to its end. It ends with Trouble: words for a person, and whether another
// node should be tried. The loop of WeftSession is the only place that decides what comes next.

/** How often a session is looked at, in milliseconds. */
const LOOK = 250;
/** Milliseconds without a packet after which the node is asked whether it still has the session. */
const SILENCE = 1000;
/** The same after which people should be told that nothing comes. */
const STALL = 2000;
/** Milliseconds without a packet of any kind, checks included, after which the way is given up. */
const DEAD = 6000;
/** Milliseconds that a node may take to answer when there is another one, and when there is none. */
const ANSWER = 700;
const ANSWER_ALONE = 3000;
/** The same while the browser may be asking a person for user and password. */
const PROMPT = 60000;
/** Milliseconds that an offer may take: a node may wait for a path that it has just heard of. */
const OFFER = 10000;
/** Milliseconds from the answer until media can flow. */
const ESTABLISH = 5000;
/** Milliseconds in which candidates are collected into one request. */
const GATHER = 30;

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
 * Asks a node; a node that does not answer is Trouble.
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
 * What an answer means that is none.
 * @param {Response} response
 * @param {'whip' | 'whep'} kind
 * @param {boolean} isKnown whether it was told who asks
 */
async function refusal(response, kind, isKnown) {
  let words = (await response.text().catch(() => '')).trim();
  try {
    words = JSON.parse(words).error || words;
  } catch {
    // Not JSON: as it is.
  }
  const { status } = response;
  if ([401, 403, 429].includes(status)) return Trouble.answered(status, words, isKnown);
  const isDeclined = kind === 'whip' && status >= 400 && status < 500;
  return isDeclined ? new Trouble('The server does not take this', { more: `It says: ${words || status}.` }) : Trouble.answered(status, words);
}

/**
 * The address of a session. Behind a proxy that has put the server below a path of its own, the server does not know what its addresses
 * are called there: its sessions, which it names by the header ID as well, lie below the endpoint.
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
  /** Where the session is, once there is one. @type {URL | null} */
  location = null;
  etag = '*';
  /** What the stream has and this end does not take. @type {string[]} */
  leftOut = [];
  /** What stands in front of candidates. */
  fragment = '';
  /** @type {string[]} */
  medias = [];
  /** Candidates that nobody was told yet. @type {RTCIceCandidate[]} */
  waiting = [];
  isOver = false;
  pc = new RTCPeerConnection({ bundlePolicy: 'max-bundle' });
  /** Ends it. @type {(trouble: unknown) => void} */
  fail = () => {};
  /** @type {Promise<never>} */
  lost = new Promise((_, fail) => { this.fail = fail; });

  /**
   * @param {URL} endpoint where offers go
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
   * What comes, unless the connection ends before.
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
   * Makes the session.
   * @param {number} patience milliseconds in which the node is to answer
   * @param {(links: string | null) => void} learn gets the Link header of each answer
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
      if (!timer) timer = window.setTimeout(() => { timer = 0; this.trickle(); }, GATHER);
    };
    await pc.setLocalDescription({ type: 'offer', sdp: this.roles.editOffer(offer.sdp || '') });
    const lines = (pc.localDescription ? pc.localDescription.sdp : '').split('\r\n');
    const first = (/** @type {string} */ start) => lines.find((line) => line.startsWith(start));
    this.fragment = `${first('a=ice-ufrag:')}\r\n${first('a=ice-pwd:')}\r\n`;
    this.medias = lines.filter((line) => line.startsWith('m='));
  }

  /** @param {(links: string | null) => void} learn */
  async post(learn) {
    const response = await this.ask(this.endpoint, OFFER, {
      method: 'POST', headers: { 'Content-Type': 'application/sdp' }, body: this.pc.localDescription && this.pc.localDescription.sdp,
    });
    // A browser may take user and password off what a node that is drained sends on to another one, as the Fetch standard has it.
    if (response.redirected && response.status === 401) {
      learn(`<${response.url}>; rel="alternate"`);
      throw new Trouble('This server sends its clients to another one', { more: 'Trying that…', elsewhere: true });
    }
    if (response.status !== 201) throw await this.refused(response);
    this.location = sessionAddress(response, this.roles.kind);
    this.etag = response.headers.get('ETag') || '*';
    this.leftOut = (response.headers.get('Weft-Left-Out') || '').split(', ').filter(Boolean);
    // Closed while the node was answering: it should not keep the session.
    if (this.isOver) this.leave({});
    return response;
  }

  /** Sends the candidates that wait, once there is somebody who wants them (RFC 9725 section 4.3.2). */
  trickle() {
    if (this.location && this.waiting.length) this.patch(this.location, this.waiting.splice(0), OFFER).catch(this.fail);
  }

  /**
   * Tells candidates. Without any it asks whether the session is still there.
   * @param {URL} session
   * @param {RTCIceCandidate[]} candidates
   * @param {number} milliseconds
   */
  async patch(session, candidates, milliseconds) {
    let body = this.fragment;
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
      : `${hostname} names no address for media`;
    return new Promise((done, fail) => {
      const failed = () => fail(new Trouble(words, { more: 'Picture and sound come that way. Trying again…', elsewhere: true }));
      const timer = setTimeout(failed, ESTABLISH);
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
   * Looks at it until it ends.
   * @param {() => number} patience milliseconds in which the node is to answer
   * @param {(state: State, trouble: Trouble | null) => void} say gets what it does
   * @returns {Promise<never>}
   */
  async watch(patience, say) {
    const { pc, roles } = this;
    const media = new Growth();
    const way = new Growth();
    let asked = media.at;
    let isAsking = false;
    const look = () => {
      if (['failed', 'closed'].includes(pc.connectionState)) this.fail(Trouble.of('ended'));
    };
    pc.onconnectionstatechange = look;
    look();
    for (;;) {
      await this.orEnd(pause(LOOK));
      const stats = [...(await this.orEnd(pc.getStats())).values()];
      way.see(sum(stats, 'candidate-pair', ['bytesReceived', 'responsesReceived']));
      if (media.see(roles.progress(stats))) say('playing', null);
      else if (media.age() > STALL) say('quiet', media.count ? roles.silence : roles.patience);
      if (way.age() > DEAD) throw Trouble.of('silent', { elsewhere: true });
      if (!this.location || isAsking || Math.min(media.age(), performance.now() - asked) < SILENCE) continue;
      asked = performance.now();
      isAsking = true;
      // A node that is alive says so, and then it is only the stream that is silent.
      this.patch(this.location, [], patience()).then(() => { isAsking = false; }, this.fail);
    }
  }

  /**
   * Lets go of it, and tells the node (RFC 9725 section 4.2).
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

/** A count, and when it last grew. */
class Growth {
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
 * The sum of these figures over all statistics of a type.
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
 * @typedef {object} Roles what the two kinds of sessions do differently
 * @property {'whip' | 'whep'} kind
 * @property {(pc: RTCPeerConnection) => Promise<void>} prepare before the offer
 * @property {(sdp: string) => string} editOffer
 * @property {(sdp: string) => string} editAnswer
 * @property {(pc: RTCPeerConnection) => Promise<void>} answered
 * @property {(stats: any[]) => number} progress grows while all is well
 * @property {Trouble} silence what people are told when it does not grow any more
 * @property {Trouble} patience the same before it did
 *
 * @typedef {object} SessionOptions
 * @property {string} [url] the endpoint
 * @property {string[]} [nodes] other nodes, tried when this one fails
 * @property {string | null} [user]
 * @property {string | null} [pass]
 * @property {string | null} [token]
 * @property {(words: string) => void} [onError]
 * @property {(state: State, words: string, trouble: Trouble | null) => void} [onState]
 * @property {(codecs: string[]) => void} [onLeftOut]
 */

/** Keeps a connection. */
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
  /** What people were told last. @type {Trouble | null} */
  #trouble = null;
  /** Ends a pause. @type {(value?: unknown) => void} */
  #wake = () => {};
  #wasMade = false;
  /** Odd while it runs; another number for each run. */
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
    this.#headers = loginHeaders(options);
    this.start();
  }

  /** The endpoint in use. */
  get endpoint() { return this.#endpoints[0].href; }

  /** What it does: `connecting`, `connected`, `playing`, `quiet`, `waiting`, `failed` or `closed`. */
  get state() { return this.#state; }

  /** The RTCPeerConnection of the moment, or null. */
  get connection() { return this.#connection && this.#connection.pc; }

  /** Begins again after `close`, or after what was final. */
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
    const patience = new Patience();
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
      // Another node is tried at once. After the last of them there is a pause.
      untried -= 1;
      if (trouble.elsewhere && untried >= 0) continue;
      untried = this.#endpoints.length - 1;
      await patience.pause(trouble, new Promise((done) => { this.#wake = done; }));
    }
  }

  /**
   * Makes one connection and looks after it until it ends.
   * @param {() => boolean} isOver
   * @returns {Promise<{ trouble: Trouble, wasMade: boolean }>}
   */
  async #attempt(isOver) {
    const patience = () => (this.#endpoints.length > 1 ? ANSWER : ANSWER_ALONE);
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
      await connection.open(mayAsk ? PROMPT : patience(), (header) => this.#learn(header));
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
   * @param {Trouble | null} trouble what people are told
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
   * Another node: its base, to which the path is added, or the endpoint itself.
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

// @ts-check
// One WHIP (RFC 9725) or WHEP session, from the offer to its end. It ends with a Trouble, which says whether to try another node.

/** @import { Roles, State } from './session.js' */
import { awaitLanguages } from '../common/languages.js';
import { Trouble, readError } from '../common/trouble.js';
import { delay, unlessAborted } from '../common/waiting.js';

/** Interval between statistics polls, in milliseconds. */
export const POLL_INTERVAL = 250;
/** Milliseconds without a packet after which the node is asked whether it still has the session. */
const SILENCE = 1000;
/** Milliseconds without a packet before the user is told about a stall. */
const STALL = 2000;
/** Milliseconds without any packet, including ICE checks, before the connection is abandoned. */
const DEAD_TIMEOUT = 6000;
/** The offer timeout in milliseconds. It is long because a node may wait for a path that it has just learned about. */
export const OFFER_TIMEOUT = 10000;
/** Milliseconds allowed between the answer and an established connection. */
const CONNECT_TIMEOUT = 5000;
/** Milliseconds for which ICE candidates are batched into one request. */
const CANDIDATE_BATCH_DELAY = 30;

/**
 * The entries of a Link header (RFC 8288): `[{ target, rel, username, … }]`.
 * @param {string | null} header
 */
export function links(header) {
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

/** @type {(response: Response, header: string) => string[]} */
const listIn = (response, header) => (response.headers.get(header) || '').split(', ').filter(Boolean);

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
  const error = await readError(response);
  const { status, message } = error;
  if ([401, 403, 429].includes(status)) return Trouble.answered(error, isKnown);
  const isDeclined = kind === 'whip' && status >= 400 && status < 500;
  return isDeclined ? new Trouble('The server rejected the stream', { serverMessage: message || String(status) }) : Trouble.answered(error);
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
export class Connection {
  /** The session URL, once the session exists. @type {URL | null} */
  location = null;
  etag = '*';
  /** The stream's codecs that this browser does not support. @type {string[]} */
  leftOut = [];
  /** The audio languages, if the stream has several. @type {string[]} */
  languages = [];
  hasFiller = false;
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
  #end = new AbortController();
  /** Fails the connection. */
  fail = (/** @type {unknown} */ trouble) => this.#end.abort(trouble);

  /**
   * @param {URL} endpoint the WHIP or WHEP endpoint
   * @param {Record<string, string>} headers
   * @param {Roles} roles
   */
  constructor(endpoint, headers, roles) {
    this.endpoint = endpoint;
    this.headers = headers;
    this.roles = roles;
  }

  /**
   * Awaits a promise, but rejects if the connection ends first.
   * @template T
   * @param {Promise<T>} promise
   */
  orEnd(promise) {
    return unlessAborted(promise, this.#end.signal);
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
    this.leftOut = listIn(response, 'Weft-Left-Out');
    this.languages = listIn(response, 'Weft-Languages');
    this.hasFiller = response.headers.has('Weft-Filler');
    // The connection was closed while the request was in flight, so delete the new session.
    if (this.isOver) this.leave({});
    return response;
  }

  /** Reports the languages now, and those of a show that follows a filler. */
  followLanguages(/** @type {(languages: string[]) => void} */ report) {
    report(this.languages);
    if (this.languages.length || !this.hasFiller || !this.location) return;
    const url = new URL('?languages', this.location);
    const askNode = async () => listIn(await this.ask(url, OFFER_TIMEOUT, {}), 'Weft-Languages');
    awaitLanguages(askNode, this.#end.signal).then(report, () => {});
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
    // When the node ends the session, the connection's own state stays `connected` for seconds.
    const dtls = pc.getReceivers().find(({ transport }) => transport)?.transport;
    dtls?.addEventListener('statechange', () => dtls.state === 'closed' && this.fail(Trouble.of('ended')));
    look();
    for (;;) {
      await delay(POLL_INTERVAL, this.#end.signal);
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
export const sum = (stats, type, names) => stats.filter((one) => one.type === type)
  .reduce((all, one) => names.reduce((more, name) => more + (one[name] || 0), all), 0);

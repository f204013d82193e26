// @ts-check
// Keeps a WHIP or WHEP connection up, on the same node or another one.

import { loginHeaders } from '../common/requests.js';
import { keepTrying } from '../common/retry.js';
import { Trouble, isMixed } from '../common/trouble.js';
import { Connection, OFFER_TIMEOUT, links, sum } from './connection.js';

/** Response timeouts in milliseconds, with and without another node to fall back to. */
const RESPONSE_TIMEOUT = 700;
const RESPONSE_TIMEOUT_SINGLE = 3000;
/** The response timeout while the browser may be prompting for a password. */
const PROMPT_TIMEOUT = 60000;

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
 * @property {(languages: string[]) => void} [onLanguages]
 * @property {(trouble: Trouble) => void} [onRoundFailed] called when no node is left to try
 * @property {boolean} [staysOnNode] ignores the other nodes that a response names
 */

/** Maintains a connection, reconnecting as needed. */
export class WeftSession {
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
  #wasMade = false;
  /** Set while it runs. @type {AbortController | null} */
  #running = null;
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

  /** All known endpoints, beginning with that one. */
  get endpoints() { return this.#endpoints.map(({ href }) => href); }

  /** The current state: `connecting`, `connected`, `playing`, `quiet`, `waiting`, `failed` or `closed`. */
  get state() { return this.#state; }

  /** The current RTCPeerConnection, or null. */
  get connection() { return this.#connection && this.#connection.pc; }

  /** Restarts after `close` or a final error. */
  start() {
    if (this.#running) return;
    this.#running = new AbortController();
    const { signal } = this.#running;
    window.addEventListener('pagehide', this.#leave);
    window.addEventListener('pageshow', this.#back);
    keepTrying(signal, () => this.#round(signal), (trouble) => {
      if (trouble.final) this.#running = null;
      this.#say(trouble.final ? 'failed' : 'waiting', trouble);
      this.#options.onRoundFailed?.(trouble);
    });
  }

  /** Ends the session and lets the node know. */
  close() {
    window.removeEventListener('pageshow', this.#back);
    this.#end({});
  }

  /** @param {RequestInit} how */
  #end(how) {
    window.removeEventListener('pagehide', this.#leave);
    if (!this.#running) return;
    this.#running.abort();
    this.#running = null;
    if (this.#connection) this.#connection.close(how);
    this.#connection = null;
    this.#say('closed', null);
  }

  /** Tries each node once, and again after a connection that has worked. */
  async #round(/** @type {AbortSignal} */ signal) {
    let hasWorked = false;
    for (let tried = 1; ; tried += 1) {
      this.#say('connecting', this.#trouble);
      const { trouble, wasMade } = await this.#attempt(() => signal.aborted);
      hasWorked ||= wasMade;
      if (wasMade) tried = 1;
      if (signal.aborted || trouble.final || !trouble.elsewhere) return { trouble, hasWorked };
      this.#endpoints.push(...this.#endpoints.splice(0, 1));
      if (tried >= this.#endpoints.length) return { trouble, hasWorked };
      this.#say('waiting', trouble);
    }
  }

  /**
   * Opens one connection and monitors it until it ends.
   * @param {() => boolean} isOver
   * @returns {Promise<{ trouble: Trouble, wasMade: boolean }>}
   */
  async #attempt(isOver) {
    // A callback may have closed the session.
    if (isOver()) return { trouble: new Trouble(''), wasMade: false };
    const patience = () => (this.#endpoints.length > 1 ? RESPONSE_TIMEOUT : RESPONSE_TIMEOUT_SINGLE);
    // With a login form the browser shows no prompt, but a page that is still loading is slow.
    const firstTimeout = this.#headers.Accept ? OFFER_TIMEOUT : PROMPT_TIMEOUT;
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
      await connection.open(mayAsk ? firstTimeout : patience(), (header) => this.#learn(header));
      wasMade = true;
      this.#wasMade = true;
      say('connected', null);
      if (!isOver() && this.#options.onLanguages) connection.followLanguages(this.#options.onLanguages);
      if (!isOver() && this.#options.onLeftOut) this.#options.onLeftOut(connection.leftOut);
      return await connection.watch(patience, say);
    } catch (error) {
      connection.close({});
      return { trouble: Trouble.from(error), wasMade };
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
    if (this.#options.staysOnNode) return;
    for (const { target, rel } of links(header)) if (rel === 'alternate') this.#know(target);
  }
}

window.WeftSession = window.WeftSession || WeftSession;

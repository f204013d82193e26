// @ts-check
// What can be wrong with a stream, in the same words on all pages, and how long to wait before asking again.

/**
 * What people read first, and what follows from it. A cause is a name in here.
 * @satisfies {Record<string, [string, string]>}
 */
const CAUSES = {
  connecting: ['Connecting…', ''],
  beginning: ['The stream is about to begin…', ''],
  nobody: ['Nobody publishes here yet', 'This page starts by itself when somebody does.'],
  away: ['The publisher is away', 'This page goes on by itself when it is back.'],
  still: ['The stream stands still', 'Its publisher may be away. This page goes on by itself when the stream does.'],
  full: ['All places are taken', 'This stream has as many viewers as it may have. This page starts by itself when one of them leaves.'],
  busy: ['The server cannot take more viewers at the moment', 'Trying again…'],
  stopping: ['The server is being stopped', 'Trying again…'],
  unknown: ['There is no path of this name', 'The server does not know it. Is there a typing error in the address?'],
  refused: ['This needs a user and a password, or a token', ''],
  wrong: ['User and password, or the token, are not accepted here', ''],
  throttled: ['Too many failed attempts to log in', 'Trying again…'],
  silent: ['The server does not answer', 'Trying again…'],
  insecure: ['The browser does not ask this server', 'This page came by HTTPS and the server is named with HTTP, which browsers refuse to mix. '
    + 'Open the page by HTTP, or give the server a certificate.'],
  unplayable: ['This stream cannot be played here', ''],
  undecodable: ['The browser cannot decode this stream', 'Beginning anew…'],
  incapable: ['This browser cannot play live streams', 'Another or a newer one can.'],
  ended: ['The connection has ended', 'Beginning anew…'],
  other: ['Something went wrong', 'Trying again…'],
};

/** @typedef {keyof typeof CAUSES} Cause */

/**
 * @typedef {object} Consequences
 * @property {string} [more] what follows from it, for people
 * @property {boolean} [elsewhere] another node may do better
 * @property {boolean} [final] trying again does not help
 */

/** What servers say before the codecs that a stream has and that cannot be had in this way. */
const NO_CODEC = /no codec that the stream has: |can carry, only /;

/** Something that a person should be told. */
class Trouble extends Error {
  /** Codecs that it is about. @type {string[]} */
  codecs = [];

  /**
   * @param {string} words
   * @param {Consequences & { cause?: Cause }} [consequences]
   */
  constructor(words, { more = '', elsewhere = false, final = false, cause: kind = 'other' } = {}) {
    super(more && words ? `${words.replace(/(\w)$/, '$1.')} ${more}` : words);
    this.words = words;
    this.more = more;
    this.elsewhere = elsewhere;
    this.final = final;
    this.kind = kind;
  }

  /**
   * In the words that all pages have for it.
   * @param {Cause} cause
   * @param {Consequences} [consequences]
   */
  static of(cause, consequences = {}) {
    const [words, more] = CAUSES[cause];
    return new Trouble(words, { more, ...consequences, cause });
  }

  /**
   * What an answer means that is none.
   * @param {number} status
   * @param {string} said the server's own words
   * @param {boolean} [hasCredentials] whether the request had any
   */
  static answered(status, said, hasCredentials = false) {
    const words = said.trim().replace(/\.$/, '');
    if (/^path name/.test(words)) return Trouble.of('unknown', { more: `The server says: ${words}.` });
    switch (status) {
      case 400: case 406: case 409: case 415: case 422: {
        const [, codecs] = words.split(NO_CODEC);
        const trouble = Trouble.of('unplayable', { more: codecs ? '' : `The server says: ${words || status}.` });
        return codecs ? Object.assign(trouble, { codecs: codecs.split(', ') }) : trouble;
      }
      case 401: case 403: return Trouble.unauthorized(words, hasCredentials);
      case 429: return Trouble.of('throttled');
      case 404: return Trouble.of(/not configured/.test(words) ? 'unknown' : 'nobody');
      case 503: return Trouble.unready(words);
      default: return new Trouble(`The server answers ${status}${words ? `: ${words}` : ''}`, { more: 'Trying again…', elsewhere: true });
    }
  }

  /**
   * @param {string} words
   * @param {boolean} hasCredentials
   */
  static unauthorized(words, hasCredentials) {
    const isTelling = hasCredentials && /token|permission/.test(words);
    return Trouble.of(hasCredentials ? 'wrong' : 'refused', { final: true, more: isTelling ? `The server says: ${words}.` : '' });
  }

  /** Whether other credentials may help. */
  get needsLogin() {
    return this.kind === 'refused' || this.kind === 'wrong';
  }

  /** @param {string} words */
  static unready(words) {
    if (/maximum number of readers/.test(words)) return Trouble.of('full', { elsewhere: true });
    if (/being drained/.test(words)) return Trouble.of('stopping', { elsewhere: true });
    if (/not there yet/.test(words)) return Trouble.of('beginning', { elsewhere: true });
    return Trouble.of('busy', { more: words ? `The server says: ${words}. Trying again…` : 'Trying again…', elsewhere: true });
  }

  /**
   * Nothing came back. Browsers do not even ask a server without encryption for a page that came with it, but this machine.
   * @param {URL} url what was asked for
   */
  static unanswered(url) {
    return isMixed(url) ? Trouble.of('insecure', { elsewhere: true }) : Trouble.of('silent', { elsewhere: true });
  }
}

/**
 * Whether browsers refuse to ask this for a page like this one.
 * @param {URL} url
 */
function isMixed(url) {
  return location.protocol === 'https:' && url.protocol === 'http:' && !/^(localhost|127\..*|\[::1\]|.*\.localhost)$/.test(url.hostname);
}

/** Milliseconds before the first new attempt, and before those after many. */
const PAUSE_FIRST = 200;
const PAUSE_USUAL = 2000;
const PAUSE_MAX = 15000;
/** Causes that seldom pass by themselves. */
const LASTING = new Set(['unknown', 'refused', 'wrong', 'insecure', 'unplayable']);

/**
 * Pauses between attempts. They grow: at first quickly, up to 2 s, and then as long as a tenth of what was waited already, so that
 * a page that was left open at a wrong path hardly asks at all. Whoever looks at the page again gets an attempt at once.
 */
class Patience {
  constructor() {
    this.attempts = 0;
    this.since = performance.now();
  }

  /** All was well. */
  reset() {
    this.attempts = 0;
    this.since = performance.now();
  }

  /**
   * Waits until it is time for another attempt.
   * @param {Trouble} trouble
   * @param {Promise<unknown>} [sooner] ends the pause as well
   */
  async pause(trouble, sooner) {
    const growing = PAUSE_FIRST * 2 ** Math.min(this.attempts, 10);
    const waited = performance.now() - this.since;
    const longest = LASTING.has(trouble.kind) ? growing : Math.max(Math.min(growing, PAUSE_USUAL), waited / 10);
    this.attempts += 1;
    // Not the same pause for all pages.
    const milliseconds = Math.min(longest, PAUSE_MAX) * (0.75 + Math.random() / 4);
    const watch = new AbortController();
    const { signal } = watch;
    let timer = 0;
    /** @type {Promise<void>} */
    const over = new Promise((done) => {
      timer = window.setTimeout(done, milliseconds);
      document.addEventListener('visibilitychange', () => { if (!document.hidden) done(); }, { signal });
      window.addEventListener('online', () => done(), { signal });
    });
    await Promise.race(sooner ? [over, sooner] : [over]);
    clearTimeout(timer);
    watch.abort();
  }
}

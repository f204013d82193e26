// @ts-check
// Error and status messages shared by all pages.

/**
 * The headline and detail text for each cause.
 * @satisfies {Record<string, [string, string]>}
 */
export const CAUSES = {
  connecting: ['Connecting…', ''],
  beginning: ['The stream is starting…', ''],
  nobody: ['This stream is not live yet', 'Playback will start automatically.'],
  away: ['This stream is offline', 'Playback will resume automatically when it is back.'],
  still: ['The stream has stalled', 'Nothing new is arriving. Playback will resume automatically.'],
  full: ['This stream has reached its viewer limit', 'Playback will start automatically when another viewer leaves.'],
  busy: ['The server is busy', 'Trying again…'],
  stopping: ['The server is shutting down', 'Trying again…'],
  unknown: ['Stream not found', 'Check the address for typos.'],
  refused: ['Log in with a username and password, or a token', ''],
  wrong: ['These credentials were not accepted', ''],
  throttled: ['Too many failed login attempts', 'Trying again…'],
  silent: ['The server is not responding', 'Trying again…'],
  insecure: ['The browser blocked an insecure connection', 'This page was loaded over HTTPS, but the server uses HTTP. '
    + 'Open the page over HTTP, or enable HTTPS on the server.'],
  unplayable: ['This stream cannot be played here', ''],
  undecodable: ['The browser cannot decode this stream', 'Reconnecting…'],
  incapable: ['This browser cannot play live streams', 'Update it or try another browser.'],
  off: ['This stream cannot be played here', 'The server has switched its protocols for browsers off.'],
  policy: ['This page blocks the video', 'Its Content-Security-Policy needs media-src blob:, and the server’s HTTP and WebSocket addresses in connect-src.'],
  ended: ['The connection was closed', 'Reconnecting…'],
  other: ['Something went wrong', 'Trying again…'],
};

/** @typedef {keyof typeof CAUSES} Cause */

/**
 * @typedef {object} Consequences
 * @property {string} [more] detail text for the user
 * @property {boolean} [elsewhere] another node may succeed
 * @property {boolean} [final] retrying will not help
 */

/** Matches the text that precedes the list of unsupported codecs in a server error. */
const NO_CODEC = /no codec that the stream has: |can carry, only /;

/** An error or status to show to the user. */
export class Trouble extends Error {
  /** The unsupported codecs, if any. @type {string[]} */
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
   * Creates a Trouble with the standard message for a cause.
   * @param {Cause} cause
   * @param {Consequences} [consequences]
   */
  static of(cause, consequences = {}) {
    const [words, more] = CAUSES[cause];
    return new Trouble(words, { more, ...consequences, cause });
  }

  /**
   * Creates a Trouble from an error response.
   * @param {number} status
   * @param {string} said the server's error message
   * @param {boolean} [hasCredentials] whether the request had any
   */
  static answered(status, said, hasCredentials = false) {
    const words = said.trim().replace(/\.$/, '');
    if (/^path name/.test(words)) return Trouble.of('unknown', { more: `Server message: ${words}.` });
    if (words === 'this protocol is off') return Trouble.of('off');
    switch (status) {
      case 400: case 406: case 409: case 415: case 422: {
        const [, codecs] = words.split(NO_CODEC);
        const trouble = Trouble.of('unplayable', { more: codecs ? '' : `Server message: ${words || status}.` });
        return codecs ? Object.assign(trouble, { codecs: codecs.split(';')[0].split(', ') }) : trouble;
      }
      case 401: case 403: return Trouble.unauthorized(words, hasCredentials);
      case 429: return Trouble.of('throttled');
      case 404: return Trouble.of(/not configured/.test(words) ? 'unknown' : 'nobody');
      case 503: return Trouble.unready(words);
      default: return new Trouble(`The server returned error ${status}${words ? `: ${words}` : ''}`, { more: 'Trying again…', elsewhere: true });
    }
  }

  /**
   * @param {string} words
   * @param {boolean} hasCredentials
   */
  static unauthorized(words, hasCredentials) {
    const isInformative = hasCredentials && /token|permission|link/.test(words);
    return Trouble.of(hasCredentials ? 'wrong' : 'refused', { final: true, more: isInformative ? `Server message: ${words}.` : '' });
  }

  /** Converts any error. One that is no Trouble is a bug, and is logged. */
  static from(/** @type {unknown} */ error) {
    if (error instanceof Trouble) return error;
    console.error(error);
    return Trouble.of('other');
  }

  /** Whether the cause rarely ends by itself. */
  get isLasting() {
    return ['unknown', 'refused', 'wrong', 'insecure', 'unplayable', 'incapable', 'off'].includes(this.kind);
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
    return Trouble.of('busy', { more: words ? `Server message: ${words}. Trying again…` : 'Trying again…', elsewhere: true });
  }

  /**
   * Creates a Trouble for a request without a response. The browser may have blocked it as mixed content.
   * @param {URL} url the requested URL
   */
  static unanswered(url) {
    return isMixed(url) ? Trouble.of('insecure', { elsewhere: true }) : Trouble.of('silent', { elsewhere: true });
  }
}

/**
 * Whether browsers block this URL as mixed content. Loopback addresses are exempt.
 * @param {URL} url
 */
export function isMixed(url) {
  return location.protocol === 'https:' && url.protocol === 'http:' && !/^(localhost|127\..*|\[::1\]|.*\.localhost)$/.test(url.hostname);
}

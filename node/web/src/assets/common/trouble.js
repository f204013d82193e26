// @ts-check
// Error and status messages shared by all pages.

/**
 * The player's `code`, the headline and the detail text for each cause.
 * @satisfies {Record<string, [import('../weft-player.js').WeftPlayerCode, string, string]>}
 */
export const CAUSES = {
  connecting: ['connecting', 'Connecting…', ''],
  beginning: ['starting', 'The stream is starting…', ''],
  nobody: ['notLive', 'This stream is not live yet', 'Playback will start automatically.'],
  away: ['offline', 'This stream is offline', 'Playback will resume automatically when it is back.'],
  still: ['stalled', 'The stream has stalled', 'Nothing new is arriving. Playback will resume automatically.'],
  full: ['tooManyViewers', 'This stream has reached its viewer limit', 'Playback will start automatically when another viewer leaves.'],
  busy: ['busy', 'The server is busy', 'Trying again…'],
  stopping: ['shuttingDown', 'The server is shutting down', 'Trying again…'],
  unknown: ['notFound', 'Stream not found', 'The address has a typo, or the stream is disabled.'],
  refused: ['loginNeeded', 'Log in with a username and password, or a token', ''],
  wrong: ['loginRefused', 'These credentials were not accepted', ''],
  expired: ['tokenInvalid', 'The link or token was not accepted', ''],
  address: ['invalidSource', 'Browsers cannot play this address', 'Use the path’s URL on the HLS port, which begins with http:// or https://.'],
  origin: ['originRefused', 'The server gives this page no access', 'Its hlsAllowOrigins may lack this page’s origin, or a proxy answers in its place.'],
  throttled: ['throttled', 'Too many failed login attempts', 'Trying again…'],
  silent: ['noResponse', 'The server is not responding', 'Trying again…'],
  insecure: ['insecure', 'The browser blocked an insecure connection', 'This page was loaded over HTTPS, but the server uses HTTP. '
    + 'Open the page over HTTP, or enable HTTPS on the server.'],
  unplayable: ['unplayable', 'This stream cannot be played here', ''],
  undecodable: ['decodeFailed', 'The browser cannot decode this stream', 'Reconnecting…'],
  incapable: ['browserUnsupported', 'This browser cannot play live streams', 'Update it or try another browser.'],
  off: ['protocolOff', 'This stream cannot be played here', 'The server has switched its protocols for browsers off.'],
  policy: ['blockedByPolicy', 'This page blocks the video', 'Its Content-Security-Policy needs media-src blob:, and the server’s HTTP and WebSocket addresses in connect-src.'],
  ended: ['disconnected', 'The connection was closed', 'Reconnecting…'],
  other: ['error', 'Something went wrong', 'Trying again…'],
};

/** @typedef {keyof typeof CAUSES} Cause */

/**
 * @typedef {object} Consequences
 * @property {string} [more] detail text for the user
 * @property {string} [serverMessage] the server's own words, if they add to the standard message
 * @property {boolean} [elsewhere] another node may succeed
 * @property {boolean} [final] retrying will not help
 */

/**
 * An error that a server has sent.
 * @typedef {object} ServerError
 * @property {number} status
 * @property {string} code one of those in docs/reference/api.md, or empty
 * @property {string} message only for display
 * @property {string[]} codecs the stream's codecs, if none of them can be sent
 */

/**
 * Completes the fields of an error. One from a proxy has no code.
 * @param {{ status: number, message: string, code?: string | null, codecs?: string[] }} fields
 * @returns {ServerError}
 */
export function serverError({ status, message: text, code, codecs = [] }) {
  const message = text.trim().replace(/\.$/, '');
  return { status, code: code ?? '', message, codecs };
}

/** Reads an error response, whose body is JSON or plain text. */
export async function readError(/** @type {Response} */ response) {
  const { status, headers } = response;
  let message = await response.text().catch(() => '');
  let code = headers.get('Weft-Error');
  try {
    const body = JSON.parse(message);
    if (typeof body.error === 'string') message = body.error;
    code ??= body.code;
  } catch {
    // Not JSON, so use the text as is.
  }
  return serverError({ status, message, code, codecs: headers.get('Weft-Left-Out')?.split(', ') });
}

const quoted = (/** @type {string} */ message) => (message ? `Server message: ${message}.` : '');

/** An error or status to show to the user. */
export class Trouble extends Error {
  /** The unsupported codecs, if any. @type {string[]} */
  codecs = [];

  /**
   * @param {string} words
   * @param {Consequences & { cause?: Cause }} [consequences]
   */
  constructor(words, { serverMessage = '', more = quoted(serverMessage), elsewhere = false, final = false, cause: kind = 'other' } = {}) {
    super(more && words ? `${words.replace(/(\w)$/, '$1.')} ${more}` : words);
    this.words = words;
    this.more = more;
    this.serverMessage = serverMessage;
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
    const [, words, more] = CAUSES[cause];
    return new Trouble(words, { more: quoted(consequences.serverMessage ?? '') || more, ...consequences, cause });
  }

  /**
   * Creates a Trouble from an error response.
   * @param {ServerError} error
   * @param {boolean} [hasCredentials] whether the request had any
   */
  static answered({ status, code, message, codecs }, hasCredentials = false) {
    if (code === 'invalidPath') return Trouble.of('unknown', { serverMessage: message });
    if (code === 'protocolOff') return Trouble.of('off');
    if (code === 'noCodec' && codecs.length) return Object.assign(Trouble.of('unplayable'), { codecs });
    switch (status) {
      case 400: case 406: case 409: case 415: case 422: return Trouble.of('unplayable', { serverMessage: message || String(status) });
      case 401: case 403: {
        if (code === 'invalidToken') return Trouble.of('expired', { final: true, serverMessage: message });
        const isInformative = hasCredentials && code === 'forbidden';
        return Trouble.of(hasCredentials ? 'wrong' : 'refused', { final: true, serverMessage: isInformative ? message : '' });
      }
      case 429: return Trouble.of('throttled');
      case 404: return Trouble.of(code === 'pathNotConfigured' ? 'unknown' : 'nobody');
      case 503: return Trouble.unready(code, message);
      default: return new Trouble(`The server returned error ${status}${message ? `: ${message}` : ''}`, { more: 'Trying again…', elsewhere: true });
    }
  }

  /** Converts any error. One that is no Trouble is a bug, and is logged. */
  static from(/** @type {unknown} */ error) {
    if (error instanceof Trouble) return error;
    console.error(error);
    return Trouble.of('other');
  }

  get code() { return CAUSES[this.kind][0]; }

  /** Whether the cause rarely ends by itself. */
  get isLasting() {
    return this.needsLogin || ['unknown', 'insecure', 'unplayable', 'incapable', 'off'].includes(this.kind);
  }

  /** Whether other credentials may help. */
  get needsLogin() {
    return ['refused', 'wrong', 'expired'].includes(this.kind);
  }

  /** @type {(code: string, serverMessage: string) => Trouble} */
  static unready(code, serverMessage) {
    if (code === 'tooManyReaders') return Trouble.of('full', { elsewhere: true });
    if (code === 'draining') return Trouble.of('stopping', { elsewhere: true });
    if (code === 'starting') return Trouble.of('beginning', { elsewhere: true });
    return Trouble.of('busy', { serverMessage, more: `${quoted(serverMessage)} Trying again…`.trim(), elsewhere: true });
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

// @ts-check
// Opens WebTransport to a path, and turns its end into a Trouble.

import { readError, serverError, Trouble } from '../common/trouble.js';
import { delay } from '../common/waiting.js';
import { PROTOCOL } from './wire.js';

/** Milliseconds for the handshake. A firewall that drops UDP gives no other sign. */
const CONNECT_TIMEOUT = 3000;

/** The HTTP status that goes with each code of a refusal. @type {Record<string, number>} */
const STATUSES = {
  badRequest: 400,
  unauthorized: 401,
  invalidToken: 401,
  forbidden: 403,
  noStream: 404,
  pathNotConfigured: 404,
  noCodec: 406,
  conflict: 409,
  throttled: 429,
  starting: 503,
  tooManyReaders: 503,
  draining: 503,
};

export const fromHex = (/** @type {string} */ text) =>
  Uint8Array.from(text.match(/../g) ?? [], (digits) => parseInt(digits, 16));

/** Interprets the reason with which the server has closed a connection, which is `CODE: message`. */
export function closeTrouble(/** @type {string} */ reason, /** @type {boolean} */ hasCredentials) {
  const [, code, message] = /^(\w+): (.*)$/s.exec(reason) ?? [];
  if (!code || code === 'unavailable') return Trouble.of('ended');
  return Trouble.answered(serverError({ status: STATUSES[code] ?? 500, code, message }), hasCredentials);
}

/**
 * Converts the header `Authorization` to parameters, because a page cannot give WebTransport any headers.
 * @type {(authorization?: string) => Record<string, string>}
 */
export function loginParameters(authorization = '') {
  const [, scheme, value] = /^(\w+) +(.+)$/.exec(authorization.trim()) ?? [];
  if (!scheme) return {};
  const fromBase64 = () => new TextDecoder().decode(Uint8Array.from(atob(value), (byte) => byte.charCodeAt(0)));
  const text = scheme.toLowerCase() === 'basic' ? fromBase64() : value;
  const colon = text.indexOf(':');
  return colon < 0 ? { token: text } : { user: text.slice(0, colon), pass: text.slice(colon + 1) };
}

/** @type {(url: URL, signal: AbortSignal) => Promise<{ port: number, fingerprint: string | null }>} */
async function describeServer(url, signal) {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(CONNECT_TIMEOUT)]);
  try {
    const response = await fetch(url, { signal: limited, cache: 'no-store' });
    if (!response.ok) throw Trouble.answered(await readError(response));
    return await response.json();
  } catch (error) {
    throw error instanceof Trouble ? error : Trouble.unanswered(url);
  }
}

/**
 * Connects until the signal is aborted. `ended` then rejects, as it does when the server ends the connection.
 * @param {URL} description the path's `moq.json`, with the query for the session
 * @param {Record<string, string>} headers
 * @param {AbortSignal} signal
 * @returns {Promise<{ transport: WebTransport, ended: Promise<never> }>}
 */
export async function connect(description, headers, signal) {
  const { port, fingerprint } = await describeServer(description, signal);
  signal.throwIfAborted();
  const url = new URL(`https://${description.hostname}:${port}${description.pathname.replace(/\/moq\.json$/, '')}`);
  url.search = description.search;
  for (const [name, value] of Object.entries(loginParameters(headers.Authorization))) url.searchParams.set(name, value);
  const pins = fingerprint ? { serverCertificateHashes: [{ algorithm: 'sha-256', value: fromHex(fingerprint) }] } : {};
  const transport = new WebTransport(url, { protocols: [PROTOCOL], congestionControl: 'low-latency', ...pins });
  signal.addEventListener('abort', () => transport.close());
  const hasCredentials = /[?&](token|jwt|pass)=/.test(url.search);
  const ended = transport.closed
    .catch(() => ({ reason: '' }))
    .then(({ reason = '' }) => Promise.reject(closeTrouble(reason, hasCredentials)));
  ended.catch(() => {});
  const timeout = delay(CONNECT_TIMEOUT, signal).then(() => false);
  const isOpen = await Promise.race([transport.ready.then(() => true), timeout]).catch(() => false);
  if (!isOpen) throw Trouble.unanswered(url);
  // A browser that cannot negotiate the version would be taken for a client of another one.
  if (transport.protocol !== PROTOCOL) throw Trouble.of('incapable');
  return { transport, ended };
}

/**
 * Hands over each stream that the server opens. Their failures are ignored: the server resets a stream to drop a group,
 * and the end of the connection has the better reason.
 * @template T
 * @param {ReadableStream<T>} streams
 * @param {(stream: T) => Promise<unknown>} serve
 */
export function acceptStreams(streams, serve) {
  const write = (/** @type {T} */ stream) => void serve(stream).catch(() => {});
  streams.pipeTo(new WritableStream({ write })).catch(() => {});
}

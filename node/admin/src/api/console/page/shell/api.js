// @ts-check
// Requests to the node. The viewer's credentials are sent in a header, never in a URL, so no other site can use them.
// A password is kept until the tab closes. Only the token of a saved login is kept longer.

/** @import { Frame, Viewer } from '../types.js' */
import { sentence } from './format.js';

const CREDENTIALS = `weft-console ${location.pathname}`;
const LINK = `weft-link ${location.pathname}`;

/** Milliseconds without a frame after which the node counts as lost. A machine that loses power closes no connection. */
const SILENCE = 6000;

/** Milliseconds for any other request; moving a source takes up to ten seconds, and trying one somewhat longer. */
const REQUEST_TIMEOUT = 30000;

/** Weft explains each of its own refusals. */
const PROXY_REFUSAL = 'a proxy in front of Weft has refused this login. A browser can send only one, so switch the proxy’s own login off for Weft, '
  + 'or give both the same user and password';

const PROXY_REDIRECT = 'a proxy in front of Weft has redirected the request: reload the page to log in again';

/** An error response from the API, or input that a form refuses by itself. */
export class ApiError extends Error {
  constructor(/** @type {number} */ status, /** @type {string} */ message, code = '') {
    super(sentence(message));
    this.status = status;
    this.code = code;
  }
}

/** Whether a request that has failed may have been carried out all the same. */
export const isOutcomeUnknown = (/** @type {unknown} */ error) => !(error instanceof ApiError) || error.status >= 500;

/** A value for `Idempotency-Key`. `crypto.randomUUID` needs HTTPS. */
export const newRequestKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

export const explain = (/** @type {unknown} */ error) => (error instanceof ApiError ? error.message : 'The server is not responding.');

/**
 * Reads a stored value, writing `text` first if it is given. If the browser forbids storage, nothing is saved.
 * @param {'sessionStorage' | 'localStorage'} place
 * @param {string} key
 * @param {string} [text]
 */
export function stored(place, key, text) {
  try {
    if (text !== undefined) window[place].setItem(key, text);
    return window[place].getItem(key) || '';
  } catch {
    return text || '';
  }
}

/**
 * Reads this browser's saved login, writing `login` first if it is given.
 * @type {(login?: { id: string, header: string } | null) => { id: string, header: string } | null}
 */
export const savedLogin = (login) => JSON.parse(stored('localStorage', CREDENTIALS, JSON.stringify(login)) || 'null');

const ownLogin = () => stored('sessionStorage', CREDENTIALS) || savedLogin()?.header || '';

/** The header of a share link that was opened in this tab. It stands in for the tab's own login, which stays. */
let link = stored('sessionStorage', LINK);

let authorization = link || ownLogin();

export const usesLink = () => link !== '';

export const hasOwnLogin = () => ownLogin() !== '';

/** Without a token, the tab returns to its own login. */
export function setLink(token = '') {
  link = stored('sessionStorage', LINK, token && `Bearer ${utf8(token.trim())}`);
  authorization = link || ownLogin();
  isNewLogin = link !== '';
}

export const usesSavedLogin = () => authorization === savedLogin()?.header;

let isNewLogin = false;

/** Whether credentials were entered since the last call. The audit trail has an entry for each login. */
export function takeNewLogin() {
  const wasNew = isNewLogin;
  isNewLogin = false;
  return wasNew;
}

export const hasCredentials = () => authorization !== '';

/** Whether the node knows the user without credentials from this page, as it does behind a proxy for single sign-on. */
export const isProxyLogin = (/** @type {Viewer | null} */ viewer) => viewer !== null && viewer.user !== null && !hasCredentials();

/** For `<weft-player>`. */
export const authorizationHeader = () => authorization;

/** The headers of every request. `login=form` suppresses the browser's own login dialog. */
export const credentials = () => ({ Accept: '*/*; login=form', ...(authorization && { Authorization: authorization }) });

/** The URL of a route, below any prefix that a proxy adds. */
export const nodeUrl = (/** @type {string} */ path) => new URL(`../${path}`, location.origin + location.pathname);

const utf8 = (/** @type {string} */ text) => String.fromCharCode(...new TextEncoder().encode(text));

/** @type {(user: string, password: string) => string} */
export const basicLogin = (user, password) => `Basic ${btoa(utf8(`${user}:${password}`))}`;

/** Without a user, the secret is a token. Without either, the viewer is logged out. */
export function setCredentials(user = '', secret = '') {
  const header = user ? basicLogin(user, secret) : secret && `Bearer ${utf8(secret.trim())}`;
  link = stored('sessionStorage', LINK, '');
  authorization = stored('sessionStorage', CREDENTIALS, header);
  isNewLogin = header !== '';
}

/** The path name as part of a URL. */
export const inUrl = (/** @type {string} */ name) => name.split('/').map(encodeURIComponent).join('/');

/** @type {(path: string, signal?: AbortSignal) => Promise<any>} */
export const get = async (path, signal) => (await request(path, signal ? { signal: AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT)]) } : {})).json();

/** Returns a part of the configuration with its revision. */
export async function getTagged(/** @type {string} */ path) {
  const response = await request(path, {});
  // A proxy that compresses the response weakens the tag, which the node accepts.
  return { body: await response.json(), tag: response.headers.get('ETag') || '*' };
}

/** @type {(path: string) => Promise<Blob>} */
export const getBlob = async (path) => (await request(path, {})).blob();

/** @type {(method: string, path: string, body?: object, headers?: Record<string, string>) => Promise<any>} */
export async function send(method, path, body = {}, headers = {}) {
  return (await request(path, { method, body: JSON.stringify(body), headers: { 'Content-Type': 'application/json', ...headers } })).json();
}

/** @type {(path: string, body?: object, headers?: Record<string, string>) => Promise<any>} */
export const post = (path, body, headers) => send('POST', path, body, headers);

/**
 * Yields the frames of one event stream. `EventSource` cannot send credentials.
 * @param {string} query
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Frame>}
 */
export async function* frames(query, signal) {
  const connection = new AbortController();
  const close = () => connection.abort();
  signal.addEventListener('abort', close, { signal: connection.signal });
  let timer = setTimeout(close, REQUEST_TIMEOUT);
  try {
    const { body } = await request(`cluster/live${query}`, { signal: connection.signal });
    if (!body) return;
    const reader = body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ''; ;) {
      const { done, value } = await reader.read();
      if (done || signal.aborted) return;
      clearTimeout(timer);
      timer = setTimeout(close, SILENCE);
      const events = (rest + value).split('\n\n');
      rest = events.pop() || '';
      // Each frame is complete, so only the newest counts.
      const newest = events.findLast((event) => event.startsWith('data:'));
      if (newest) yield JSON.parse(newest.slice('data:'.length));
    }
  } finally {
    clearTimeout(timer);
    close();
  }
}

/** @type {(path: string, options: RequestInit) => Promise<Response>} */
async function request(path, options) {
  const headers = { ...credentials(), ...options.headers };
  // A redirect to an identity provider cannot be followed from here, and would look like a lost connection.
  const redirect = authorization ? 'follow' : 'manual';
  const response = await fetch(nodeUrl(path), { cache: 'no-store', redirect, signal: AbortSignal.timeout(REQUEST_TIMEOUT), ...options, headers });
  if (response.ok) return response;
  if (response.type === 'opaqueredirect') throw new ApiError(401, PROXY_REDIRECT);
  const { hint, error, code } = await response.json().catch(() => ({}));
  const withoutBody = response.status === 401 ? PROXY_REFUSAL : `the response has status ${response.status}`;
  throw new ApiError(response.status, hint || error || withoutBody, code);
}

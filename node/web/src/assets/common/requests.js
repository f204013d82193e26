// @ts-check
// The URLs and credentials of requests.

/** @typedef {{ user?: string | null, pass?: string | null, token?: string | null }} Credentials */

/** Whether the script runs in its own page. When embedded it has no form, so the browser may prompt for a password. */
export const IS_PAGE = globalThis.document?.currentScript?.dataset.page !== undefined;

/**
 * Returns the request headers for these credentials.
 * @param {Credentials} credentials
 */
export function loginHeaders({ user, pass, token }) {
  // Suppresses the browser's password dialog. Unlike a custom header, `Accept` needs no CORS preflight.
  /** @type {Record<string, string>} */
  const headers = IS_PAGE ? { Accept: '*/*; login=form' } : {};
  // `Basic` encodes UTF-8 bytes (RFC 7617 section 2.1).
  const basic = () => btoa(String.fromCharCode(...new TextEncoder().encode(`${user || ''}:${pass || ''}`)));
  if (token) headers.Authorization = `Bearer ${token}`;
  else if (user || pass) headers.Authorization = `Basic ${basic()}`;
  return headers;
}

/** Decodes a part of a URL. One with a bare `%` has not been encoded, and is meant as it is. */
export function decoded(/** @type {string} */ text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The URL of a file below a path's URL, with its query. */
export function fileBelow(/** @type {URL} */ source, /** @type {string} */ file) {
  const url = new URL(source);
  url.pathname = `${url.pathname.replace(/\/+$/, '')}/${file}`;
  return url;
}

// @ts-check
// Helpers for the page's elements, URL and query.

import { decoded, fileBelow } from '../common/requests.js';

/**
 * Returns the element with this id, or a detached one if the page has none.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {string} id
 * @param {T} tag
 */
export const part = (id, tag) => /** @type {HTMLElementTagNameMap[T]} */ (document.getElementById(id) || document.createElement(tag));

/**
 * Reads a boolean query parameter.
 * @param {string} name
 * @param {boolean} usual
 */
export function flag(name, usual) {
  const value = new URLSearchParams(location.search).get(name);
  return value === null ? usual : !['0', 'false', 'no'].includes(value.toLowerCase());
}

/** Returns the page's path name for display. */
export const pageName = () => decoded(location.pathname.replace(/^\/+|\/+$/g, ''));

/** Returns a URL under the page's path, keeping the query and any proxy prefix: `whep` on `/cam/` or `/cam` gives `/cam/whep`. */
export const beside = (/** @type {string} */ file) => fileBelow(new URL(location.origin + location.pathname + location.search), file);

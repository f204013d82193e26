// @ts-check
// What the console shows is in its address, as in `#paths?search=cam`, so every page can be bookmarked and sent to a colleague.

/** @import { Parameters } from './types.js' */
import { h } from './dom.js';

export function route() {
  const [, page, query] = location.hash.match(/^#([^?]*)(.*)/) || [];
  return { page: page || 'overview', parameters: Object.fromEntries(new URLSearchParams(query)) };
}

/** A query without the parameters that are empty. */
export function toQuery(/** @type {Parameters} */ parameters) {
  const pairs = Object.entries(parameters).filter(([, value]) => value).map(([name, value]) => [name, String(value)]);
  return pairs.length ? `?${new URLSearchParams(pairs)}` : '';
}

/** @type {(page: string, parameters?: Parameters) => string} */
export const href = (page, parameters = {}) => `#${page}${toQuery(parameters)}`;

/** Changes parameters of this page, without a step in the browser's history. Lists go back to their first rows. */
export function refine(/** @type {Parameters} */ changes) {
  const { page, parameters } = route();
  location.replace(href(page, { ...parameters, offset: 0, ...changes }));
}

export const pathLink = (/** @type {string} */ path) => (path ? h('a', { href: href('path', { path }) }, path) : '–');
export const nodeLink = (/** @type {string} */ node) => (node ? h('a', { href: href('node', { node }) }, node) : '–');

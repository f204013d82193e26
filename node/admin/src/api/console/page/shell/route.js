// @ts-check
// The console keeps its state in the URL, as in `#paths?search=cam`, so every page can be bookmarked and shared.

/** @import { Parameters } from '../types.js' */
import { h } from './dom.js';
import { titleOf } from './titles.js';

export function route() {
  const [, page, query] = location.hash.match(/^#([^?]*)(.*)/) || [];
  return { page: page || 'wall', parameters: Object.fromEntries(new URLSearchParams(query)) };
}

/** Builds a query string, omitting empty parameters. */
export function toQuery(/** @type {Parameters} */ parameters) {
  const pairs = Object.entries(parameters).filter(([, value]) => value).map(([name, value]) => [name, String(value)]);
  return pairs.length ? `?${new URLSearchParams(pairs)}` : '';
}

/** @type {(page: string, parameters?: Parameters) => string} */
export const href = (page, parameters = {}) => `#${page}${toQuery(parameters)}`;

/** Changes this page's parameters without adding a history entry. Lists return to their first page. */
export function refine(/** @type {Parameters} */ changes) {
  const { page, parameters } = route();
  location.replace(href(page, { ...parameters, offset: 0, ...changes }));
}

export const pathLink = (/** @type {string} */ path, title = titleOf(path)) => (path ? h('a', { href: href('path', { path }) }, title) : '–');
export const nodeLink = (/** @type {string} */ node) => (node ? h('a', { href: href('node', { node }) }, node) : '–');

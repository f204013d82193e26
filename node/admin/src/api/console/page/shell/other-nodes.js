// @ts-check
// Remembers where the other nodes serve the console, to offer them when this one does not answer.

/** @import { Child, Frame, NodeConsole } from '../types.js' */
import { h } from './dom.js';

/** The URLs by node. @type {Map<string, string>} */
const others = new Map();

const isLoopback = (/** @type {string} */ host) => /^(localhost|127\..*|\[?::1\]?)$/.test(host);

/** @returns {NodeConsole[]} */
export function consolesOf(/** @type {Frame} */ { status, consoles = {} }) {
  const running = status.nodes.filter(({ name, state }) => state !== 'down' && Object.hasOwn(consoles, name));
  return running.map(({ name, address }) => ({ ...consoles[name], name, address, isOwn: name === status.node }));
}

export function rememberNodes(/** @type {NodeConsole[]} */ consoles) {
  const own = consoles.find(({ isOwn }) => isOwn);
  const isSecure = location.protocol === 'https:';
  const isProxied = own && (own.isEncrypted !== isSecure || own.port !== Number(location.port || (isSecure ? 443 : 80)));
  others.clear();
  for (const other of consoles.filter(({ isOwn }) => !isOwn)) {
    const url = isProxied ? urlBehindProxy(other) : directUrl(other);
    if (url) others.set(other.name, url);
  }
}

/** A node's own port would bypass the proxy and its HTTPS. One with a public name of its own is taken to have such a proxy too. */
function urlBehindProxy(/** @type {NodeConsole} */ { publicHost }) {
  const host = hostInUrl(publicHost);
  return host && host !== location.hostname && `${location.protocol}//${host}${location.port && `:${location.port}`}${location.pathname}`;
}

function directUrl(/** @type {NodeConsole} */ { isEncrypted, publicHost, listenerHost, port, address }) {
  const bound = ['', '0.0.0.0', '::'].includes(listenerHost) ? '' : listenerHost;
  const host = hostInUrl((isLoopback(bound) ? bound : publicHost || bound) || address.replace(/:\d+$/, ''));
  return host && `http${isEncrypted ? 's' : ''}://${host}:${port}/console/`;
}

/** Empty if this browser cannot reach it. */
function hostInUrl(/** @type {string} */ host) {
  if (!/^[\w.:[\]-]+$/.test(host) || (isLoopback(host) && !isLoopback(location.hostname))) return '';
  return /^[^[].*:/.test(host) ? `[${host}]` : host;
}

/** @returns {Child} */
export const otherNodes = () => others.size > 0 && [
  ' Or open another node: ', [...others].slice(0, 8).map(([name, url], at) => [at > 0 && ', ', h('a', { href: url + location.hash }, name)]), '.'];

// @ts-check
// Remembers where the other nodes serve the console, to offer them when this one does not answer.

/** @import { Child, Frame } from '../types.js' */
import { h } from './dom.js';

/** The URLs by node. @type {Map<string, string>} */
const others = new Map();

const isLoopback = (/** @type {string} */ host) => /^(localhost|127\..*|\[?::1\]?)$/.test(host);

export function rememberNodes(/** @type {Frame} */ { status, consoles = {} }) {
  for (const name of others.keys()) if (!status.nodes.some((node) => node.name === name && node.state !== 'down')) others.delete(name);
  for (const { name, address } of status.nodes.filter((node) => node.name !== status.node && Object.hasOwn(consoles, node.name))) {
    const { isEncrypted, publicHost, listenerHost, port } = consoles[name];
    const own = ['', '0.0.0.0', '::'].includes(listenerHost) ? '' : listenerHost;
    const host = (isLoopback(own) ? own : publicHost || own) || address.replace(/:\d+$/, '');
    const isReachable = /^[\w.:[\]-]+$/.test(host) && (!isLoopback(host) || isLoopback(location.hostname));
    if (isReachable) others.set(name, `http${isEncrypted ? 's' : ''}://${/^[^[].*:/.test(host) ? `[${host}]` : host}:${port}/console/`);
  }
}

/** @returns {Child} */
export const otherNodes = () => others.size > 0 && [
  ' Or open another node: ', [...others].slice(0, 8).map(([name, url], at) => [at > 0 && ', ', h('a', { href: url + location.hash }, name)]), '.'];

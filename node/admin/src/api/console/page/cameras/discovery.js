// @ts-check
// The part of the camera form that finds cameras, and chooses the node that reaches them.

/** @import { Child, Keys } from '../types.js' */
import { explain, get, post } from '../shell/api.js';
import { alert, h } from '../shell/dom.js';
import { choice } from '../shell/fields.js';
import { sentence } from '../shell/format.js';
import { toQuery } from '../shell/route.js';

/** @typedef {{ source: string, name: string, model: string }} FoundCamera */

const NOTHING_FOUND = 'No camera has answered. ONVIF must be switched on in the camera, and a search does not cross routers or leave a container.';

/** The choice of the node that pulls a camera. A single node needs none. */
export async function nodeChoice(/** @type {string[]} */ sourceNodes) {
  /** @type {{ name: string, role: string }[]} */
  const nodes = await get('cluster/nodes').catch(() => []);
  const names = nodes.filter(({ role }) => role !== 'witness' && role !== 'pool').map(({ name }) => name);
  const options = [...new Set([sourceNodes.join(), ...names])].filter(Boolean).sort().map((name) => [name, name]);
  return nodes.length > 1 && choice('Reached from', 'node', [['', 'Any core node'], ...options], sourceNodes.join());
}

/** A button that searches from the chosen node, and its results. Choosing one fills the form in. */
export function cameraSearch() {
  const results = h('div.found', { role: 'status' });
  /** @type {(name: string) => HTMLInputElement | null} */
  const input = (name) => results.closest('form')?.querySelector(`[name=${name}]`) ?? null;
  const choose = (/** @type {FoundCamera} */ { source, name }) => {
    const [address, title] = ['address', 'title'].map(input);
    if (address) address.value = source;
    if (title) title.value = name;
    results.replaceChildren();
    input('user')?.focus();
  };
  /** @type {(camera: FoundCamera) => Child} */
  const row = (camera) => h('button', { type: 'button', onclick: () => choose(camera) },
    [...new Set([camera.name, camera.model])].filter(Boolean).join(' · ') || 'Camera', h('small', {}, camera.source));
  const search = async () => {
    results.replaceChildren(h('p.soft', {}, 'Searching…'));
    /** @type {Child} */
    const content = await post(`v3/cameras/discover${toQuery({ node: input('node')?.value.split(',')[0] ?? '' })}`).then(
      ({ items }) => (items.length ? items.map(row) : alert('', NOTHING_FOUND)), (error) => alert('error', sentence(explain(error))));
    results.replaceChildren(h('div', {}, content));
  };
  return h('div.search-cameras', {}, h('button', { type: 'button', onclick: search }, 'Search the network'), results);
}

/**
 * The keys of one path for each channel of a recorder, by name. Returns null unless the source names a whole device with several.
 * @type {(path: string, keys: Keys, channels?: string[]) => Record<string, Keys> | null}
 */
export function channelPaths(path, keys, channels = []) {
  if (channels.length < 2 || !keys.source || /[?&](profile|subtype)=/.test(keys.source)) return null;
  const separator = keys.source.includes('?') ? '&' : '?';
  return Object.fromEntries(channels.map((profile, index) => {
    // Names are sorted as text.
    const number = String(index + 1).padStart(String(channels.length).length, '0');
    const source = `${keys.source}${separator}profile=${encodeURIComponent(profile)}`;
    return [`${path}/${number}`, { ...keys, source, title: `${keys.title || path} ${number}` }];
  }));
}

// @ts-check
// The name that people see for a path. A path that no response has described yet is looked up, and the page is then redrawn.

/** @import { Camera } from '../types.js' */
import { get } from './api.js';
import { redraw } from './dom.js';

/** The most names that the node describes in one response. */
const BATCH = 100;

/** @type {Map<string, Pick<Camera, 'title' | 'original'>>} */
const known = new Map();
/** The paths that have been described or requested since the configuration last changed. */
const current = new Set();
/** @type {Set<string>} */
const wanted = new Set();

export function learnTitles(/** @type {Pick<Camera, 'name' | 'title' | 'original'>[]} */ cameras) {
  for (const { name, title, original } of cameras) {
    known.set(name, { title, original });
    current.add(name);
  }
}

/** Has them looked up again. Until then they keep their titles, unless the viewer has changed. */
export function expireTitles({ forgets = false } = {}) {
  current.clear();
  if (forgets) known.clear();
}

/** Looks up those that are not known. A failure leaves them as they are. */
export async function loadTitles(/** @type {string[]} */ paths) {
  const names = [...new Set(paths)].filter((path) => !current.has(path) && /^[\w./-]+$/.test(path));
  for (const name of names) current.add(name);
  for (let at = 0; at < names.length; at += BATCH) {
    await get(`v3/viewer/paths?names=${names.slice(at, at + BATCH).join()}`).then(({ items }) => learnTitles(items), () => {});
  }
  return names.length > 0;
}

/** For a long list, whose titles must not all be looked up. */
export const knownTitle = (/** @type {string} */ path) => known.get(path)?.title ?? '';

/** @type {(path: string) => string} */
export function titleOf(path) {
  const { title, original } = find(path);
  return title || (original ? `${find(original).title || original} (sub stream)` : path);
}

function find(/** @type {string} */ path) {
  if (!current.has(path) && wanted.add(path).size === 1) {
    queueMicrotask(() => {
      loadTitles([...wanted]).then((hasNews) => hasNews && redraw());
      wanted.clear();
    });
  }
  return known.get(path) ?? { title: '', original: null };
}

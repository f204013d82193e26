// @ts-check
// Derives the path of a new camera from its title.

import { ApiError, get, inUrl } from './api.js';

/** Entries with these names match every path. */
const RESERVED = ['all', 'all_others'];

/** Reduces a title to the characters of a path. A slash makes a folder. */
function simplified(/** @type {string} */ title) {
  const letters = title.toLowerCase().replaceAll('ß', 'ss').normalize('NFKD').replace(/\p{M}/gu, '');
  const parts = letters.split('/').map((part) => part.replace(/\W+/g, '-').replace(/^-|-$/g, ''));
  return [...parts.slice(0, -1).filter(Boolean), parts.at(-1) || 'camera'].join('/');
}

/** Resolves to null if the node does not know the path, or cannot ask a node that is down. */
const find = (/** @type {string} */ route) => get(route).catch((error) => {
  if (error instanceof ApiError && [400, 404, 503].includes(error.status)) return null;
  throw error;
});

/** Returns a path that has no entry, no stream and no footage. */
export async function unusedPath(/** @type {string} */ title) {
  const base = simplified(title);
  for (let number = RESERVED.includes(base) ? 2 : 1; ; number += 1) {
    const path = number > 1 ? `${base}-${number}` : base;
    const name = inUrl(path);
    const isUsed = await find(`v3/config/paths/get/${name}`) || await find(`v3/paths/get/${name}`)
      || (await find(`v3/recordings/segments/${name}?limit=1`))?.segments.length;
    if (!isUsed) return path;
  }
}

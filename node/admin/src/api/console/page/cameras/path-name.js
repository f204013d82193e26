// @ts-check
// Derives the path of a new camera from its title.

/** @import { Permission } from '../types.js' */
import { ApiError, get, inUrl } from '../shell/api.js';
import { allUsers } from '../people/users.js';

/** Entries with these names match every path. */
const RESERVED = ['all', 'all_others'];

/** The letters that have no accent to remove. */
const SPELLINGS = new Map(Object.entries({ ß: 'ss', æ: 'ae', œ: 'oe', ø: 'o', ł: 'l', đ: 'd', ı: 'i' }));

/** Reduces a title to the characters of a path. */
export function simplified(/** @type {string} */ title) {
  const letters = [...title.toLowerCase().normalize('NFKD').replace(/\p{M}/gu, '')].map((letter) => SPELLINGS.get(letter) ?? letter);
  const words = letters.join('').split(/\W+/).filter(Boolean);
  return (words.some((word) => /[a-z]/.test(word)) ? words : ['camera', ...words]).join('-');
}

/** Resolves to null if the node does not know the path, or cannot ask a node that is down. */
const find = (/** @type {string} */ route) => get(route).catch((error) => {
  if (error instanceof ApiError && [400, 404, 503].includes(error.status)) return null;
  throw error;
});

/** The paths that a permission or a link names. */
async function grantedPaths() {
  const [users, { authHTTPExclude, authJWTExclude, authJWTRoles }, links] = await Promise.all([
    allUsers(),
    get('v3/config/global/get'),
    get('v3/links/list?itemsPerPage=100000'),
  ]);
  /** @type {Permission[]} */
  const grants = [...[...users, ...authJWTRoles].flatMap(({ permissions }) => permissions), ...authHTTPExclude, ...authJWTExclude, ...links.items];
  return new Set(grants.map(({ path }) => path));
}

async function hasHistory(/** @type {string} */ path) {
  const name = inUrl(path);
  return await find(`v3/config/paths/get/${name}`) || await find(`v3/paths/get/${name}`) || (await find(`v3/recordings/segments/${name}?limit=1`))?.items.length
    || (await find(`cluster/audit?path=${name}`))?.items.length;
}

/** Returns `base`, with a number if necessary: a path that has no entry, stream, footage, viewer in the trail, permission or link. */
export async function unusedPath(/** @type {string} */ base) {
  const granted = [...await grantedPaths()];
  for (let number = RESERVED.includes(base) ? 2 : 1; ; number += 1) {
    const path = number > 1 ? `${base}-${number}` : base;
    // A recorder's channels go into a folder of that name. The list of paths may not know their footage yet.
    const isUsed = granted.some((other) => other === path || other?.startsWith(`${path}/`))
      || (await Promise.all([path, `${path}/1`, `${path}/01`].map(hasHistory))).some(Boolean)
      || (await get(`v3/viewer/paths?group=${inUrl(path)}&itemsPerPage=1`)).itemCount > 0;
    if (!isUsed) return path;
  }
}

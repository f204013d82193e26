// @ts-check
// Thumbnails of live paths and of footage. Those on screen are fetched by script, because an `img` cannot send credentials.

import { ApiError, explain, getBlob } from '../shell/api.js';
import { h, redraw } from '../shell/dom.js';
import { toQuery } from '../shell/route.js';

/** One width for all screens, so that consoles share the nodes' caches. */
const WIDTH = 480;

/** Milliseconds until a thumbnail is loaded again, and until a request is repeated that may succeed soon. */
const [REFRESH, RETRY] = [10000, 2000];

/** The frame of a new event may take this many milliseconds to reach the disk. */
const UNWRITTEN = 60000;

/** Browsers open six connections to a host, and the event stream and actions need some. */
const LOADING_MAX = 3;

/** @typedef {{ url?: string, problem?: string, due: number }} Thumbnail */

/** @type {Map<string, Thumbnail>} */
const thumbnails = new Map();
let loading = 0;

/** Without a time, it shows the live video. With one, it shows the keyframe before it, or else the exact frame. */
export function thumbnail(/** @type {string} */ path, at = '', isExact = false) {
  const key = `${path} ${at} ${isExact ? 'exact' : ''}`.trim();
  const { url, problem } = thumbnails.get(key) || {};
  const content = url ? h('img', { src: url, alt: '', decoding: 'sync' }) : problem && h('span', { title: problem }, 'No thumbnail');
  return h('div.preview', { 'data-thumbnail': key }, content);
}

/** Loads the visible thumbnails that are due, and frees those that have left the page. */
export function updateThumbnails() {
  const elements = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('[data-thumbnail]')]);
  const pathOf = (/** @type {HTMLElement} */ element) => element.dataset.thumbnail || '';
  const listed = new Set(elements.map(pathOf));
  for (const [path, { url }] of thumbnails) {
    if (listed.has(path)) continue;
    if (url) URL.revokeObjectURL(url);
    thumbnails.delete(path);
  }
  if (document.hidden) return;
  const due = (/** @type {string} */ path) => thumbnails.get(path)?.due || 0;
  const wanted = elements.filter(isOnScreen).map(pathOf).filter((path) => due(path) <= performance.now());
  wanted.sort((a, b) => due(a) - due(b)).slice(0, LOADING_MAX - loading).forEach(load);
}

function isOnScreen(/** @type {Element} */ element) {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

async function load(/** @type {string} */ path) {
  const old = thumbnails.get(path) || { due: 0 };
  thumbnails.set(path, Object.assign(old, { due: Infinity }));
  loading += 1;
  const fresh = await fetchThumbnail(path, old);
  loading -= 1;
  const isListed = thumbnails.get(path) === old;
  if (isListed) thumbnails.set(path, fresh);
  const unused = isListed ? old.url : fresh.url;
  if (unused && unused !== thumbnails.get(path)?.url) URL.revokeObjectURL(unused);
  redraw();
}

/** @type {(key: string, old: Thumbnail) => Promise<Thumbnail>} */
async function fetchThumbnail(key, old) {
  const [path, start, exact] = key.split(' ');
  const refresh = start ? Infinity : REFRESH;
  try {
    const image = await getBlob(start ? `console/playback/snapshot.jpg${toQuery({ path, start, exact: exact && 1, width: WIDTH })}` : `cluster/snapshot/${encodeURIComponent(path)}?width=${WIDTH}`);
    return { url: URL.createObjectURL(image), due: performance.now() + refresh };
  } catch (error) {
    // After a first temporary failure, the old image stays.
    const isUnwritten = error instanceof ApiError && error.status === 404 && Date.now() - Date.parse(start) < UNWRITTEN;
    const isTemporary = !(error instanceof ApiError) || error.status === 503 || isUnwritten;
    const url = isTemporary && !old.problem ? old.url : undefined;
    return { url, problem: explain(error), due: performance.now() + (isTemporary ? RETRY : refresh) };
  }
}

window.addEventListener('scroll', updateThumbnails, { passive: true });

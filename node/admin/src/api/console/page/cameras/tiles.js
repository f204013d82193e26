// @ts-check
// The list of paths as tiles with thumbnails.

/** @import { Frame, Path } from '../types.js' */
import { STATE_WORDS, hasVideo } from './cameras.js';
import { isCluster } from '../shell/connection.js';
import { badge, h } from '../shell/dom.js';
import { bitrate, count } from '../shell/format.js';
import { href, refine, route } from '../shell/route.js';
import { thumbnail } from './thumbnails.js';
import { titleOf } from '../shell/titles.js';

const ORDERS = { '': 'By name', readers: 'Most readers', inbound: 'Most inbound', outbound: 'Most outbound' };

export const hasTiles = () => route().parameters.layout !== 'table';

export const tiles = (/** @type {Frame} */ { paths }) => h('div.wall', {}, paths.map(tile));

/** The choice between tiles and table. The table is sorted by its headings. */
export function layoutControls() {
  const { sort = '', offset = 0 } = route().parameters;
  const onchange = (/** @type {{ target: HTMLSelectElement }} */ { target }) => refine({ sort: target.value });
  /** @type {(title: string, layout: string) => HTMLElement} */
  const choice = (title, layout) => h('button', { 'aria-pressed': String(hasTiles() === !layout), onclick: () => refine({ layout, offset }) }, title);
  return h('div.layout', {},
    hasTiles() && h('select', { 'aria-label': 'Order', onchange },
      Object.entries(ORDERS).map(([value, title]) => h('option', { value, selected: value === sort }, title))),
    h('div.switch', {}, choice('Tiles', ''), choice('Table', 'table')));
}

function tile(/** @type {Path} */ path) {
  const { name, state, node, tracks, error, load, record } = path;
  const figures = [isCluster() && node && `Node ${node}`, record === 'recording' && 'Recording', (state === 'live' || load.readers > 0) && count(load.readers, 'reader'), load.inbound > 0 && bitrate(load.inbound)];
  return h('a.tile.panel', { 'data-key': name, href: href('path', { path: name }) },
    preview(path),
    h('div.about', {},
      h('strong', { title: name }, titleOf(name)),
      badge(state),
      error ? h('small.problem', { title: error }, error) : h('small', {}, tracks.join(' · ')),
      record === 'stopped' && h('small.problem', {}, 'Not being recorded'),
      h('small.figures', {}, figures.map((figure) => figure && h('span', {}, figure)))));
}

/** Only live paths are asked for a snapshot. */
function preview(/** @type {Path} */ { name, state, tracks }) {
  if (state !== 'live') return h('div.preview', {}, STATE_WORDS.get(state));
  return hasVideo(tracks) ? thumbnail(name) : h('div.preview', {}, 'No video');
}

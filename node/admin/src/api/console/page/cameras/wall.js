// @ts-check
// The live wall. Its address holds the group or the chosen paths, the number of tiles, and the page.

/** @import { Camera, Child, View, Viewer } from '../types.js' */
import { footer, openDialog, reporting } from '../shell/actions.js';
import { authorizationHeader, get, stored } from '../shell/api.js';
import { hasVideo, liveSource, problemNote, recordingMark } from './cameras.js';
import { invalid } from '../shell/change.js';
import { alert, empty, h } from '../shell/dom.js';
import { checkbox, field, textOf } from '../shell/fields.js';
import { count, number } from '../shell/format.js';
import { href, refine, route } from '../shell/route.js';
import { addCameraButton, welcome } from '../people/setup.js';
import { learnTitles, titleOf } from '../shell/titles.js';

const TILE_COUNTS = [1, 4, 9, 16, 25, 36];
const USUAL_TILES = 16;

/** A WebSocket starts at once from the last keyframe, needs no UDP, and costs a browser less than a peer connection. */
const TILE_TRANSPORTS = 'websocket webrtc hls mjpeg';

function layout() {
  const { group = '', paths = '', tiles, page } = route().parameters;
  return { group, paths, tiles: TILE_COUNTS.includes(Number(tiles)) ? Number(tiles) : USUAL_TILES, page: Math.max(Math.floor(Number(page)) || 0, 0) };
}

/** @type {View} */
export const wallView = {
  opensTo: 'staff',
  lists() {
    const { group, paths, tiles, page } = layout();
    // Chosen paths keep their order, so the page is cut here.
    const names = paths && (paths.split(',').slice(page * tiles, (page + 1) * tiles).join() || ',');
    return { cameras: 1, names, group, itemsPerPage: tiles, page: paths ? 0 : page };
  },
  lead(viewer) {
    const { group, paths, tiles, page } = layout();
    const chosen = paths.split(',').filter(Boolean);
    const total = paths ? chosen.length : viewer.itemCount;
    if (!total && !group) return [h('h1', {}, 'Live'), viewer.isAdministrator ? welcome(viewer) : empty('There are no cameras that you may watch yet.')];
    if (page > 0 && page * tiles >= total) queueMicrotask(() => refine({ page: Math.max(Math.ceil(total / tiles) - 1, 0) }));
    const place = (/** @type {Camera} */ camera) => chosen.findIndex((name) => namesOf(camera).includes(name));
    const cameras = [...viewer.items].sort((a, b) => place(a) - place(b));
    const gone = chosen.slice(page * tiles, (page + 1) * tiles).filter((name) => !cameras.flatMap(namesOf).includes(name));
    const columns = Math.ceil(Math.sqrt(Math.min(tiles, total)));
    const rows = Math.ceil(Math.min(tiles, total) / columns);
    /** @type {(label: string, to: number) => HTMLElement} */
    const turn = (label, to) => h('button', { 'aria-disabled': String(to < 0 || to * tiles >= total), onclick: () => to >= 0 && to * tiles < total && refine({ page: to }) }, label);
    return [
      h('div.title', {},
        h('h1', {}, 'Live'),
        total > tiles && h('div.buttons', {}, turn('Previous', page - 1), turn('Next', page + 1)),
        h('span.soft', {}, total > tiles ? `${number(page * tiles + 1)}–${number(Math.min(total, (page + 1) * tiles))} of ${number(total)}` : count(total - gone.length, 'camera')),
        h('div.buttons.end', {},
          groupChoice(viewer),
          menu('Tiles', TILE_COUNTS.map((one) => [String(one), count(one, 'tile')]), String(tiles), (value) => refine({ tiles: value, page: 0 })),
          h('button', { onclick: reporting(() => choose(viewer)) }, 'Choose…'),
          document.fullscreenEnabled && h('button', { onclick: toggleFullScreen, 'aria-keyshortcuts': 'f' }, 'Full screen'),
          viewer.isAdministrator && addCameraButton())),
      gone.length > 0 && alert('warning', `Removed, or not sending: ${gone.join(', ')}.`),
      cameras.length ? h('div.live-wall', { style: `--columns: ${columns}; --rows: ${rows}`, 'data-columns': columns }, cameras.map(tile)) : empty('No camera is left here.'),
    ];
  },
};

/** A bookmark may have a camera's earlier name. */
const namesOf = (/** @type {Camera} */ { name, formerNames = [] }) => [name, ...formerNames];

export function toggleFullScreen() {
  if (document.fullscreenElement) document.exitFullscreen();
  else document.querySelector('.live-wall')?.requestFullscreen();
}

function tile(/** @type {Camera} */ camera) {
  const { name, actions, tracks } = camera;
  const note = !actions.includes('read') ? actions.includes('playback') ? 'Recordings only' : 'You lack the permission to watch' : tracks.length > 0 && !hasVideo(tracks) && 'Audio only';
  return h('a.cell', { 'data-key': name, href: href('path', { path: name }) },
    note ? h('div.screen', {}, note) : h('weft-player', { ...liveSource(camera), authorization: authorizationHeader(), transports: TILE_TRANSPORTS, 'no-audio': true }),
    problemNote(camera),
    h('div.caption', {}, h('strong', { dir: 'auto' }, titleOf(name)), recordingMark(camera)));
}

/** @type {(label: string, options: string[][], current: string, change: (value: string) => void) => HTMLElement} */
export function menu(label, options, current, change) {
  const onchange = (/** @type {{ target: HTMLSelectElement }} */ { target }) => change(target.value);
  return h('select', { 'aria-label': label, onchange }, options.map(([value, text]) => h('option', { 'data-key': value, value, selected: value === current }, text)));
}

/**
 * The groups that this user has saved in this browser: the paths by name. With `groups`, they are replaced.
 * @type {(viewer: Viewer, groups?: Map<string, string>) => Map<string, string>}
 */
const savedGroups = ({ user }, groups) => new Map(JSON.parse(stored('localStorage', `weft-groups ${location.pathname} ${user}`, groups && JSON.stringify([...groups])) || '[]'));

/** @returns {Child} */
function groupChoice(/** @type {Viewer} */ viewer) {
  const { group, paths } = layout();
  const current = paths ? `paths=${paths}` : `group=${group}`;
  const options = [['group=', 'All cameras'], ...viewer.groups.map((name) => [`group=${name}`, name]), ...[...savedGroups(viewer)].map(([name, all]) => [`paths=${all}`, name])];
  if (!options.some(([value]) => value === current)) options.push([current, group || 'Chosen cameras']);
  const change = (/** @type {string} */ value) => refine({ group: '', paths: '', page: 0, ...Object.fromEntries([value.split('=')]) });
  return options.length > 1 && menu('Group', options, current, change);
}

async function choose(/** @type {Viewer} */ viewer) {
  const { paths } = layout();
  const groups = savedGroups(viewer);
  const [known = ''] = [...groups].find(([, all]) => all === paths) || [];
  const chosen = paths ? paths.split(',') : [];
  /** @type {Camera[]} */
  const all = [...viewer.items, ...(await get('v3/viewer/paths?cameras=1')).items];
  learnTitles(all);
  const names = new Set([...chosen, ...all.map(({ name }) => name)]);
  const show = (/** @type {string} */ selection, /** @type {() => void} */ close) => {
    savedGroups(viewer, groups);
    close();
    refine({ group: '', paths: selection, page: 0 });
    window.dispatchEvent(new Event('changed'));
  };
  const content = (/** @type {() => void} */ close) => [
    h('div.choices', {}, [...names].map((name) => checkbox(titleOf(name), 'path', chosen.includes(name), name))),
    field('Save as a group', 'group', { value: known, maxlength: 40, placeholder: 'Name' }, 'Groups are kept in this browser. The wall’s address holds the choice too.'),
    footer(known && h('button', { type: 'button', onclick: () => groups.delete(known) && show('', close) }, 'Remove group'),
      h('button', { type: 'button', onclick: close }, 'Cancel'), h('button.primary', {}, 'Show')),
  ];
  openDialog('Choose cameras', content, async (form, close) => {
    const selection = form.getAll('path').join();
    if (!selection) throw invalid('Choose at least one camera');
    if (textOf(form, 'group')) groups.set(textOf(form, 'group'), selection);
    show(selection, close);
  });
}

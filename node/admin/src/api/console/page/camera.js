// @ts-check
// The first part of a path's page, and all that staff see of it: the picture and the timeline. `Timeline` comes from
// timeline.js, which the HLS page has too. The address follows a recording that plays, in `at`.

/** @import { Camera, Child, Viewer } from './types.js' */
import { confirmAction, reporting } from './actions.js';
import { credentials, explain, get, inUrl, nodeUrl, post } from './api.js';
import { livePlayer, recordingMark, titles } from './cameras.js';
import { alert, h, redraw } from './dom.js';
import { count } from './format.js';
import { editForwards } from './forwards.js';
import { share } from './links.js';
import { Loaded } from './loaded.js';
import { editCamera, removeCamera, renameCamera } from './path-form.js';
import { playbackOffer } from './playback.js';
import { href, route, toQuery } from './route.js';
import { menu } from './wall.js';

/** Milliseconds between two updates of the address. Browsers limit their rate. */
const ADDRESS_INTERVAL = 1000;

/** The open timeline, and the `at` that this page has last read or written. @type {{ timeline: Timeline, at: string, timer: number } | null} */
let open = null;

/** @type {Loaded<Viewer>} */
const others = new Loaded();

/**
 * @param {Viewer} viewer
 * @param {Child} state a badge, if more is known than whether the path is live
 * @param {Child} moreActions
 * @returns {Child}
 */
export function cameraPage(viewer, state, moreActions) {
  const { path: name = '' } = route().parameters;
  const camera = viewer.items.find((one) => one.name === name);
  if (!camera) return [h('div.title', {}, h('h1', {}, name)), alert('', viewer.isAdministrator ? 'No path can have this name.' : 'There is no such camera, or you may not see it.')];
  const timeline = camera.actions.includes('playback') ? timelineOf(camera, viewer) : null;
  const slot = (/** @type {string} */ part) => h('div', { 'data-key': part, 'data-slot': part });
  /** @type {(label: string, edit: (name: string) => Promise<void>) => HTMLElement} */
  const action = (label, edit) => h('button', { onclick: reporting(() => edit(name)) }, `${label}…`);
  return [
    h('div.title', {},
      h('h1', { dir: 'auto' }, camera.title || name), camera.title && h('span.soft', {}, name),
      state || h('span.badge', { 'data-state': camera.ready ? 'live' : 'idle' }, camera.ready ? 'live' : 'offline'), recordingMark(camera),
      h('div.buttons.end', {}, cameraChoice(camera), !viewer.linkExpires && h('button', { onclick: () => share(camera, moment()) }, 'Share…'))),
    h('section.panel.camera', {}, timeline?.replay.isActive ? slot('replay') : picture(camera, timeline), timeline && !timeline.root.hidden && slot('timeline')),
    viewer.isAdministrator && (!timeline || timeline.root.hidden) && playbackOffer(camera, closeCamera),
    viewer.isAdministrator && h('div.buttons.manage', {},
      action('Settings', () => editCamera(name, camera.tracks)), action('Forwards', editForwards), action('Rename', renameCamera), action('Remove', removeCamera), moreActions),
  ];
}

/** @type {(camera: Camera, timeline: Timeline | null) => Child} */
function picture(camera, timeline) {
  if (camera.actions.includes('read')) return livePlayer(camera, { controls: true });
  return h('div.screen', {}, !timeline ? 'You lack the permission to watch this path.' : timeline.root.hidden ? 'There are no recordings.' : 'Choose a time on the timeline.');
}

/** Changing the camera keeps the time. */
function cameraChoice(/** @type {Camera} */ camera) {
  const names = titles([...others.use('all', () => get('v3/viewer/paths')).value?.items ?? [], camera]);
  const change = (/** @type {string} */ path) => { location.hash = href('path', { path, at: moment() }); };
  return names.size > 1 && menu('Camera', [...names], camera.name, change);
}

/** The time of the recording that plays, or nothing while live. */
const moment = () => (open?.timeline.replay.isActive ? `${new Date(open.timeline.position).toISOString().slice(0, 19)}Z` : '');

/** @type {(camera: Camera, viewer: Viewer) => Timeline} */
function timelineOf({ name }, { isAdministrator }) {
  open ??= {
    timeline: new Timeline({
      name,
      url: (file) => nodeUrl(`console/playback/${file}${toQuery({ path: name })}`),
      headers: credentials,
      changed: () => queueMicrotask(redraw),
      protect: isAdministrator ? (interval, isProtected) => protect(name, interval, isProtected) : undefined,
    }),
    at: '',
    timer: setInterval(writeAddress, ADDRESS_INTERVAL),
  };
  const { timeline } = open;
  const { at = '' } = route().parameters;
  if (at !== open.at) {
    open.at = at;
    if (Number.isNaN(Date.parse(at))) timeline.goLive();
    else timeline.seek(Date.parse(at));
  }
  return timeline;
}

function writeAddress() {
  const { page, parameters } = route();
  if (!open || open.at !== (parameters.at ?? '') || open.at === moment() || parameters.path !== open.timeline.host.name) return;
  open.at = moment();
  history.replaceState(null, '', href(page, { ...parameters, at: open.at }));
}

/** @type {(name: string, interval: Interval, isProtected: boolean) => Promise<string>} */
async function protect(name, { start, end }, isProtected) {
  const query = toQuery({ start: new Date(start).toISOString(), end: new Date(end).toISOString() });
  const request = async (/** @type {string} */ verb) => count((await post(`v3/recordings/${verb}/${inUrl(name)}${query}`)).segments, 'segment');
  if (isProtected) return request('protect').then((segments) => `Protected from deletion: ${segments}.`, explain);
  const effect = h('p', {}, 'Whole segments lose their protection. Those that are older than their retention are then deleted.');
  confirmAction('End the protection?', 'Unprotect', effect, async () => `No longer protected: ${await request('unprotect')}.`);
  return '';
}

/** Puts the timeline and its screen into their slots, after a draw. */
export function mountTimeline() {
  for (const [name, content] of Object.entries(open ? { timeline: open.timeline.root, replay: open.timeline.replay.screen } : {})) {
    const slot = document.querySelector(`[data-slot=${name}]`);
    if (slot && content.parentNode !== slot) slot.replaceChildren(content);
  }
}

export function closeCamera() {
  clearInterval(open?.timer);
  open?.timeline.close();
  open = null;
  others.clear();
}

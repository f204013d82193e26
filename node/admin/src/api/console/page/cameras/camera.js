// @ts-check
// The first part of a path's page, and all that staff see of it: the picture and the timeline. The address follows a recording
// that plays, in `at`.

/** @import { WeftPlayer } from '../shared.js' */
/** @import { Camera, Child, Viewer } from '../types.js' */
import { reporting } from '../shell/actions.js';
import { authorizationHeader, credentials, get, nodeUrl } from '../shell/api.js';
import { boxesOf } from './boxes.js';
import { editCamera } from './camera-form.js';
import { liveSource, problemNote, recordingMark } from './cameras.js';
import { alert, badge, h, redraw } from '../shell/dom.js';
import { makeStreamKey } from './encoder.js';
import { clearForwardStates, forwardPanel } from './forward-states.js';
import { editForwards } from './forwards.js';
import { share } from '../people/links.js';
import { Loaded } from '../shell/loaded.js';
import { removeCamera, renameCamera } from './path-form.js';
import { RECORDED, playbackOffer } from '../footage/playback.js';
import { ProtectionList } from '../footage/protection.js';
import { diskAllowance, keptFor } from '../footage/retention.js';
import { href, pathLink, route, toQuery } from '../shell/route.js';
import { Timeline } from '../shared.js';
import { titleOf } from '../shell/titles.js';
import { menu } from './wall.js';

/** Milliseconds between two updates of the address. Browsers limit their rate. */
const ADDRESS_INTERVAL = 1000;

/** Milliseconds between two requests for the state of the disks. */
const STATUS_INTERVAL = 60000;

/** Seconds by which the picture waits for a detector's boxes. */
const BOXES_DELAY = '0.5';

/** Milliseconds from the start of a recording until it can be listed. */
const FIRST_PART = 2000;

/** The open timeline, and the `at` that this page has last read or written. @type {{ timeline: Timeline, path: string, at: string, recording: string, timer: number } | null} */
let open = null;

/** The timeline changes it too, so it is not redrawn. @type {WeftPlayer | null} */
let player = null;
/** @type {HTMLCanvasElement | null} */
let boxes = null;

/** @type {Loaded<Viewer>} */
const others = new Loaded();
/** @type {Loaded<Viewer>} */
const status = new Loaded();
const protection = new ProtectionList();

/**
 * @param {Viewer} viewer
 * @param {Child} moreActions
 * @returns {Child}
 */
export function cameraPage(viewer, moreActions) {
  const { path: name = '' } = route().parameters;
  const camera = viewer.items.find((one) => one.name === name);
  if (!camera) return [h('div.title', {}, h('h1', {}, name)), alert('', viewer.isAdministrator ? 'No path can have this name.' : 'There is no such camera, or you may not see it.')];
  const { isAdministrator } = viewer;
  const isGone = camera.kind === 'footage';
  const isManaged = isAdministrator && !isGone;
  player ??= /** @type {WeftPlayer} */ (h('weft-player', { controls: true }));
  boxes ??= boxesOf(player);
  const timeline = camera.actions.includes('playback') ? timelineOf(camera, viewer, player) : null;
  const isReplaying = Boolean(timeline?.replay.isActive);
  const hasTimeline = timeline !== null && !timeline.root.hidden;
  if (hasTimeline && isAdministrator) timeline.recordings.protectedFootage = protection.of([name]).intervals;
  /** @type {(label: string, edit: (name: string) => Promise<void>) => HTMLElement} */
  const action = (label, edit) => h('button', { onclick: reporting(() => edit(name)) }, `${label}…`);
  return [
    h('div.title', {},
      h('h1', { dir: 'auto' }, titleOf(name)), titleOf(name) !== name && h('span.soft', {}, name),
      badge(isReplaying ? 'replay' : isGone && camera.state !== 'disabled' ? 'offline' : camera.state), !isGone && recordingMark(camera),
      h('div.buttons.end', {}, cameraChoice(camera), !viewer.linkExpires && h('button', { onclick: () => share(camera, moment()) }, 'Share…'),
        isManaged && camera.hasEncoder && camera.kind === 'camera' && action('Stream key', makeStreamKey),
        isManaged && action('Settings', () => editCamera(name, camera.tracks)))),
    h('section.panel.camera', {}, h('div.picture', {}, picture(camera, player, timeline)), hasTimeline && slot('timeline')),
    footageFacts(camera),
    isAdministrator && !hasTimeline && playbackOffer(camera, closeCamera),
    camera.original && h('p.soft', {}, 'This is a rendition of ', pathLink(camera.original), '.'),
    isManaged && h('div.buttons.manage', {}, action('Forwards', editForwards), action('Rename', renameCamera), action('Remove', removeCamera), moreActions),
    isManaged && forwardPanel(camera),
    isAdministrator && protection.panel(),
  ];
}

const slot = (/** @type {string} */ part) => h('div', { 'data-key': part, 'data-slot': part });

/** @type {(camera: Camera, player: WeftPlayer, timeline: Timeline | null) => Child} */
function picture(camera, player, timeline) {
  const hasTimeline = timeline && !timeline.root.hidden;
  const mayWatch = camera.actions.includes('read');
  const showsLive = mayWatch && !(camera.kind === 'footage' && hasTimeline);
  player.authorization = authorizationHeader();
  for (const [name, value] of Object.entries(liveSource(camera))) player.setAttribute(name, showsLive ? value : '');
  const hasBoxes = camera.dataNames?.includes('boxes') ?? false;
  player.toggleAttribute('timed-data', Boolean(camera.dataNames?.length));
  player.setAttribute('delay', hasBoxes ? BOXES_DELAY : '');
  const video = [slot('player'), hasBoxes && slot('boxes')];
  if (timeline?.replay.isActive) return video;
  const note = problemNote(camera);
  if (showsLive) return [video, !camera.ready && note];
  if (!timeline) return h('div.screen', {}, 'You lack the permission to watch this path.');
  return h('div.screen', {}, mayWatch && 'No camera has this name now. ', hasTimeline ? 'Choose a time on the timeline.' : 'There are no recordings.');
}

/** @type {(camera: Camera) => Child} */
function footageFacts({ name, kind, recording, retentionSeconds }) {
  const isKept = kind !== 'footage' && retentionSeconds !== undefined && (RECORDED.includes(recording) || open?.timeline.root.hidden === false);
  const key = `${recording} ${Math.floor(performance.now() / STATUS_INTERVAL)}`;
  const described = isKept && status.use(key, () => get(`v3/viewer/paths${toQuery({ names: name, disks: 1 })}`)).value?.items[0];
  const allowed = described && diskAllowance(described);
  return h('p.soft.kept', {},
    kind === 'camera' && !RECORDED.includes(recording) && 'This camera is not recorded. ',
    isKept && `Footage is kept for ${keptFor(retentionSeconds)}. `, allowed && ['The disk has room for ', allowed, '. '],
    open?.timeline.root.hidden === false && [h('a', { href: href('recordings', { camera: name }) }, 'Browse its recordings'), '. ']);
}

/** Changing the camera keeps the time. */
function cameraChoice(/** @type {Camera} */ camera) {
  const all = others.use('all', () => get('v3/viewer/paths?cameras=1')).value?.items ?? [];
  const names = new Map([...all.map(({ name, title }) => /** @type {const} */ ([name, title || name])), [camera.name, titleOf(camera.name)]]);
  const change = (/** @type {string} */ path) => { location.hash = href('path', { path, at: moment() }); };
  return names.size > 1 && menu('Camera', [...names], camera.name, change);
}

/** The time of the recording that plays, or nothing while live. */
const moment = () => (open?.timeline.replay.isActive ? `${new Date(open.timeline.position).toISOString().slice(0, 19)}Z` : '');

/** @type {(camera: Camera, viewer: Viewer, player: WeftPlayer) => Timeline} */
function timelineOf({ name, recording }, { isAdministrator }, player) {
  open ??= {
    timeline: new Timeline({
      player,
      name: titleOf(name),
      url: (file) => nodeUrl(`console/playback/${file}${toQuery({ path: name })}`),
      headers: credentials,
      changed: () => queueMicrotask(redraw),
      protect: isAdministrator ? (...change) => protection.change(name, ...change) : undefined,
    }),
    path: name,
    at: '',
    recording,
    timer: setInterval(writeAddress, ADDRESS_INTERVAL),
  };
  const { timeline } = open;
  if (recording !== open.recording) {
    open.recording = recording;
    // A timeline without footage looks for it ever more rarely, and would miss a camera's first event for minutes.
    if (timeline.root.hidden) setTimeout(() => timeline.retry(), FIRST_PART);
  }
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
  if (!open || open.at !== (parameters.at ?? '') || open.at === moment() || parameters.path !== open.path) return;
  open.at = moment();
  history.replaceState(null, '', href(page, { ...parameters, at: open.at }));
}

/** Pauses or resumes a replay, and returns whether there is one. */
export function togglePause() {
  if (open?.timeline.replay.isActive) open.timeline.togglePause();
  return Boolean(open?.timeline.replay.isActive);
}

/** Puts the player, its boxes and the timeline into their slots, after a draw. */
export function mountCamera() {
  for (const [name, content] of Object.entries({ player, boxes, timeline: open?.timeline.root })) {
    const slot = document.querySelector(`[data-slot=${name}]`);
    if (slot && content && content.parentNode !== slot) slot.replaceChildren(content);
  }
}

export function closeCamera() {
  clearInterval(open?.timer);
  open?.timeline.close();
  open = null;
  player = null;
  boxes = null;
  clearForwardStates();
  for (const loaded of [others, status, protection]) loaded.clear();
}

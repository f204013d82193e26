// @ts-check
// The state of recordings: their problems, and the footage of each path, disk and second storage.

/** @import { Amount, Camera, Child, Column, Frame, PathFootage, RecordingProblem, RecordingStatus, View, Viewer } from '../types.js' */
import { confirmAction, reporting } from '../shell/actions.js';
import { get, post } from '../shell/api.js';
import { recordingMark } from '../cameras/cameras.js';
import { isCluster } from '../shell/connection.js';
import { alert, badge, empty, h, panel } from '../shell/dom.js';
import { FULL_DISK_ADVICE, withoutKeys } from '../shell/effects.js';
import { age, bytes, number, sentence, time } from '../shell/format.js';
import { PAGE_ROWS, isFound, nothing, pager, searchBox, table } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { clearPictures, picturePanel } from './pictures.js';
import { RECORDED } from './playback.js';
import { ProtectionList } from './protection.js';
import { editRecordingDefaults } from './recording-choice.js';
import { diskAllowance, keptFor, roughly } from './retention.js';
import { nodeLink, pathLink, route, toQuery } from '../shell/route.js';
import { knownTitle, titleOf } from '../shell/titles.js';

/** Milliseconds between two requests. The nodes count their files for each. */
const REFRESH = 10000;

const REMOVED = 'Removed, or not sending';

/** @type {Loaded<RecordingStatus>} */
const loaded = new Loaded();
/** The titles, problems and disks of the rows that are shown. @type {Loaded<Viewer>} */
const described = new Loaded();
const protection = new ProtectionList();

/** @type {View} */
export const footageView = {
  opensTo: 'staff',
  lists: () => ({ itemsPerPage: PAGE_ROWS, page: Math.floor(Number(route().parameters.offset || 0) / PAGE_ROWS), search: route().parameters.search }),
  wants: {},
  leave() {
    for (const one of [loaded, described, protection]) one.clear();
    clearPictures();
  },
  lead(viewer, frame) {
    const title = h('div.title', {}, h('h1', {}, 'Recordings'),
      viewer.isAdministrator && h('button.end', { onclick: reporting(editRecordingDefaults) }, 'Defaults…'), searchBox('Search cameras'));
    const recorded = viewer.items.filter(({ actions, kind, recording, hasFootage }) => (
      actions.includes('playback') && (kind === 'footage' || (kind === 'camera' && (hasFootage || RECORDED.includes(recording))))));
    const pictures = picturePanel(recorded);
    if (!viewer.isAdministrator) return [title, pictures, h('section.panel', {}, staffTable(viewer.items), pager(viewer.itemCount))];
    if (!frame) return null;
    // The status is requested now and then, and at once when the configuration changes or a problem begins or ends.
    const key = [Math.floor(performance.now() / REFRESH), frame.applied, frame.unrecorded, frame.problems.length].join();
    const { value, error } = loaded.use(key, () => get('v3/recordings/status'));
    return [title, error && alert('error', error), pictures, value ? content(value, frame, viewer, key) : !error && empty('Loading…')];
  },
};

/** Staff get the way to each timeline, and learn how far back it can reach. */
function staffTable(/** @type {Camera[]} */ cameras) {
  const playable = cameras.filter(({ actions, kind }) => actions.includes('playback') && kind !== 'rendition');
  if (!playable.length) return nothing('There are no recordings that you may play.');
  const withDisks = describe(playable, String(Math.floor(performance.now() / REFRESH)));
  return table(playable, ({ name }) => name, [
    { title: 'Camera', kind: 'wide', cell: ({ name }) => pathLink(name) },
    { title: 'State', kind: 'wide', cell: (camera) => (camera.kind === 'footage' ? REMOVED : stateOf(camera)) },
    { title: 'Kept for', kind: 'number', cell: ({ kind, recording, retentionSeconds = 0 }) => (kind === 'camera' && RECORDED.includes(recording) ? keptFor(retentionSeconds) : '–') },
    { title: 'Disk allows', kind: 'number', cell: (camera) => allowanceOf(camera.name, withDisks) },
  ]);
}

/** @type {(rows: { name: string }[], key: string) => Camera[]} */
function describe(rows, key) {
  const query = toQuery({ names: rows.map(({ name }) => name).join() || ',', disks: 1 });
  return described.use(key + query, () => get(`v3/viewer/paths${query}`)).value?.items ?? [];
}

/** @type {(name: string, cameras: Camera[]) => Child} */
function allowanceOf(name, cameras) {
  const camera = cameras.find((one) => one.name === name && one.diskAllows && one.kind !== 'footage');
  return camera ? diskAllowance(camera) : '–';
}

/** System has the node's own words, with its keys and commands. */
function problemText(/** @type {RecordingProblem} */ { kind, subject, message }) {
  if (kind === 'held') return 'Some footage is older than its retention, but is held: it was recorded with a longer one, or the clock is in doubt. You can delete it below.';
  if (kind === 'recordingWillStop') return `The disk of ${subject} fills up with footage that may not be deleted, and recording then stops. ${FULL_DISK_ADVICE}`;
  if (kind === 'retentionShort') return `Little footage of ${titleOf(subject)} is kept, because other footage on its disk may not be deleted. ${FULL_DISK_ADVICE}`;
  return sentence(withoutKeys(message));
}

function stateOf(/** @type {Camera} */ camera) {
  return recordingMark(camera) || (camera.recording === 'armed' ? 'Records events' : 'Recording is off');
}

/** @type {(status: RecordingStatus, frame: Frame, viewer: Viewer, key: string) => Child} */
function content(status, frame, viewer, key) {
  const { paths, disks, storages, problems, missingNodes } = status;
  const { offset = 0 } = route().parameters;
  // The node has searched the titles.
  const found = paths.filter(({ name, state }) => isFound(name, state, knownTitle(name)) || viewer.items.some((one) => one.name === name));
  const rows = found.slice(Number(offset), Number(offset) + PAGE_ROWS);
  const cameras = [...viewer.items, ...describe(rows, key)];
  const where = (/** @type {string} */ node) => isCluster() && h('strong', {}, `Node ${node}: `);
  const unrecorded = viewer.items.filter(({ kind, recording }) => kind === 'camera' && !RECORDED.includes(recording));
  // A stop is shown with its path.
  const general = problems.filter(({ kind }) => kind !== 'stopped');
  return [
    missingNodes.length > 0 && h('p.alert', { 'data-state': 'warning' }, `The recordings on ${missingNodes.join(', ')} are not counted.`),
    general.map((problem) => alert(problem.severity, where(problem.node), problemText(problem))),
    h('section.panel', {}, footageTable(rows, cameras, frame), pager(found.length)),
    unrecorded.length > 0 && h('p.soft.unrecorded', {}, 'Not recorded: ', unrecorded.map(({ name }, at) => [at > 0 && ', ', pathLink(name)]), '.'),
    protection.of(rows.filter(({ oldest }) => oldest).map(({ name }) => name)).panel(),
    disks.length > 0 && panel('Disks', null, table(disks, ({ node, folder }) => `${node} ${folder}`, [
      { title: 'Folder', kind: 'wide', cell: ({ folder }) => folder },
      { title: 'Node', ofCluster: true, cell: ({ node }) => nodeLink(node) },
      { title: 'Free', kind: 'number', cell: (disk) => h(disk.freeBytes <= disk.minFreeBytes ? 'b.problem' : 'span', {}, bytes(disk.freeBytes)) },
      { title: 'Recordings', kind: 'number', cell: ({ recordedBytes }) => bytes(recordedBytes) },
      { title: 'Per day', kind: 'number', cell: ({ bytesPerDay }) => bytes(bytesPerDay) },
      { title: 'Days that fit', kind: 'number', cell: ({ days }) => (days === null ? '–' : number(Number(days.toFixed(days < 10 ? 1 : 0)))) },
      { title: 'Recording stops in', kind: 'number', cell: ({ stopsInSeconds }) => (stopsInSeconds === null ? '–' : h('b.problem', {}, roughly(stopsInSeconds))) },
    ])),
    storages.length > 0 && panel('Second storage', null, table(storages, ({ location }) => location, [
      { title: 'Location', kind: 'wide', cell: ({ location }) => location },
      { title: 'State', kind: 'corner', cell: ({ state }) => badge(state) },
      { title: 'Stored', kind: 'number', cell: ({ stored }) => size(stored) },
    ])),
  ];
}

/** @type {(paths: PathFootage[], cameras: Camera[], frame: Frame) => Child} */
function footageTable(paths, cameras, frame) {
  if (!paths.length) return nothing('No camera is recorded. Turn that on in a camera’s settings, or in the defaults.');
  const rows = paths.map((path) => {
    const camera = cameras.find(({ name }) => name === path.name);
    const stop = camera?.problems?.find(({ code }) => code === 'notRecorded');
    const expiry = path.expires ? `Its last footage expires at ${time(path.expires)}` : 'Its footage does not expire';
    if (camera?.kind === 'footage') return { ...path, state: 'footage', reason: path.local.segments ? `${REMOVED}. ${expiry}` : REMOVED, retentionSeconds: null };
    return stop ? { ...path, state: 'stopped', reason: `Since ${time(stop.since)}: ${stop.cause}` } : path;
  });
  const note = (/** @type {PathFootage} */ { state, reason, missingCopies }) => (
    missingCopies > 0 ? h('small.problem', {}, 'Its copy is missing.') : reason && h(state === 'stopped' ? 'small.problem' : 'small', {}, sentence(withoutKeys(reason))));
  /** @type {(title: string, key: 'stored' | 'uploadBacklog' | 'held', cell?: (path: PathFootage) => Child) => Column<typeof rows[number]>[]} */
  const ifAny = (title, key, cell = (path) => size(path[key])) => (paths.some((path) => path[key]?.segments) ? [{ title, kind: 'number', cell }] : []);
  return table(rows, ({ name }) => name, [
    { title: 'Camera', kind: 'wide', cell: (path) => [pathLink(path.name), note(path)] },
    { title: 'State', kind: 'corner', cell: ({ state }) => badge(state) },
    { title: 'Kept for', kind: 'number', cell: ({ retentionSeconds }) => (retentionSeconds === null ? '–' : keptFor(retentionSeconds)) },
    { title: 'Disk allows', kind: 'number', cell: ({ name }) => allowanceOf(name, cameras) },
    { title: 'Oldest', kind: 'number', cell: ({ oldest }) => (oldest ? age(oldest, frame.time) : '–') },
    { title: 'On disks', kind: 'number', cell: ({ local }) => size(local) },
    ...ifAny('Stored', 'stored'),
    ...ifAny('To upload', 'uploadBacklog'),
    ...ifAny('Held', 'held', (path) => (path.held.segments ? h('button', { onclick: () => release(path) }, `Delete ${size(path.held)}…`) : '–')),
  ]);
}

const size = (/** @type {Amount | null} */ amount) => (amount?.segments ? bytes(amount.bytes) : '–');

function release(/** @type {PathFootage} */ { name, held }) {
  const effect = `This footage (${bytes(held.bytes)}) is kept only by an earlier retention, or because the clock is in doubt.`;
  confirmAction(`Delete the held footage of ${titleOf(name)}?`, 'Delete', h('p', {}, effect), async () => {
    await post(`v3/recordings/release${toQuery({ path: name })}`);
    return `The held footage of ${titleOf(name)} is being deleted.`;
  });
}

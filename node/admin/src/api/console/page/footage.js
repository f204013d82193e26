// @ts-check
// The state of recordings: their problems, and the footage of each path, disk and second storage.

/** @import { Amount, Child, Frame, PathFootage, RecordingStatus, View } from './types.js' */
import { confirmAction, reporting } from './actions.js';
import { explain, get, post } from './api.js';
import { badge, empty, h, panel, redraw } from './dom.js';
import { age, bytes, count, number, sentence } from './format.js';
import { PAGE_ROWS, nothing, pager, searchBox, table } from './lists.js';
import { editRecordingDefaults, keptFor } from './retention.js';
import { nodeLink, pathLink, route, toQuery } from './route.js';

/** Milliseconds between two requests. The nodes count their files for each. */
const REFRESH = 10000;

/** The last response, and what it was requested for. */
let state = { key: '', error: '', status: /** @type {RecordingStatus | null} */ (null) };

/** @type {View} */
export const footageView = {
  section: 'Recordings',
  wants: {},
  leave() {
    state = { key: '', error: '', status: null };
  },
  render(frame) {
    refresh(frame);
    const { status, error } = state;
    return [
      h('div.title', {}, h('h1', {}, 'Recordings'), h('button.end', { onclick: reporting(editRecordingDefaults) }, 'Defaults…'), searchBox('Search name, state')),
      error && h('p.alert', { 'data-state': 'error' }, error),
      status ? content(status, frame) : !error && empty('Loading…'),
    ];
  },
};

/** Requests the status now and then, and at once when the configuration changes or a problem begins or ends. */
async function refresh(/** @type {Frame} */ { revision, unrecorded, recordingProblems }) {
  const key = `${Math.floor(performance.now() / REFRESH)} ${revision} ${unrecorded} ${recordingProblems.length}`;
  if (key === state.key) return;
  const current = Object.assign(state, { key });
  try {
    Object.assign(current, { status: await get('v3/recordings/status'), error: '' });
  } catch (error) {
    current.error = explain(error);
  }
  redraw();
}

/** @type {(status: RecordingStatus, frame: Frame) => Child} */
function content({ paths, disks, storages, problems, missingNodes }, frame) {
  const { search = '', offset = 0 } = route().parameters;
  const found = paths.filter(({ name, state }) => `${name} ${state}`.toLowerCase().includes(search.toLowerCase()));
  const where = (/** @type {string} */ node) => frame.status.nodes.length > 1 && h('strong', {}, `Node ${node}: `);
  // A stop is shown with its path.
  const general = problems.filter(({ kind }) => kind !== 'stopped');
  return [
    missingNodes.length > 0 && h('p.alert', { 'data-state': 'warning' }, `The recordings on ${missingNodes.join(', ')} are not counted.`),
    general.map(({ severity, node, message }) => h('p.alert', { 'data-state': severity }, where(node), sentence(message))),
    panel('Paths', null, footageTable(found.slice(Number(offset), Number(offset) + PAGE_ROWS), frame), pager(found.length)),
    disks.length > 0 && panel('Disks', null, table(disks, ({ node, folder }) => `${node} ${folder}`, [
      { title: 'Folder', kind: 'wide', cell: ({ folder }) => folder },
      { title: 'Node', cell: ({ node }) => nodeLink(node) },
      { title: 'Free', kind: 'number', cell: (disk) => h(disk.freeBytes <= disk.minFreeBytes ? 'b.problem' : 'span', {}, bytes(disk.freeBytes)) },
      { title: 'Recordings', kind: 'number', cell: ({ recordedBytes }) => bytes(recordedBytes) },
      { title: 'Per day', kind: 'number', cell: ({ bytesPerDay }) => bytes(bytesPerDay) },
      { title: 'Days that fit', kind: 'number', cell: ({ days }) => (days === null ? '–' : number(Number(days.toFixed(days < 10 ? 1 : 0)))) },
    ])),
    storages.length > 0 && panel('Second storage', null, table(storages, ({ location }) => location, [
      { title: 'Location', kind: 'wide', cell: ({ location }) => location },
      { title: 'State', kind: 'corner', cell: ({ state }) => badge(state) },
      { title: 'Stored', kind: 'number', cell: ({ stored }) => size(stored) },
    ])),
  ];
}

/** @type {(paths: PathFootage[], frame: Frame) => Child} */
function footageTable(paths, frame) {
  if (!paths.length) return nothing('No path is recorded. Turn that on in a path’s settings, or in the defaults.');
  const note = (/** @type {PathFootage} */ { state, reason, missingCopies }) => (
    missingCopies > 0 ? h('small.problem', {}, 'Its copy is missing.') : reason && h(state === 'stopped' ? 'small.problem' : 'small', {}, sentence(reason)));
  return table(paths, ({ name }) => name, [
    { title: 'Path', kind: 'wide', cell: (path) => [pathLink(path.name), note(path)] },
    { title: 'State', kind: 'corner', cell: ({ state }) => badge(state) },
    { title: 'Kept for', kind: 'number', cell: ({ retentionSeconds }) => (retentionSeconds === null ? '–' : keptFor(retentionSeconds)) },
    { title: 'Oldest', kind: 'number', cell: ({ oldest }) => (oldest ? age(oldest, frame.time) : '–') },
    { title: 'On disks', kind: 'number', cell: ({ local }) => size(local) },
    { title: 'Stored', kind: 'number', cell: ({ stored }) => size(stored) },
    { title: 'To upload', kind: 'number', cell: ({ uploadBacklog }) => size(uploadBacklog) },
    { title: 'Held', kind: 'number', cell: (path) => (path.held.segments ? h('button', { onclick: () => release(path) }, `${size(path.held)}…`) : '–') },
  ]);
}

const size = (/** @type {Amount | null} */ amount) => (amount?.segments ? bytes(amount.bytes) : '–');

function release(/** @type {PathFootage} */ { name, held }) {
  const effect = `${count(held.segments, 'segment')} (${bytes(held.bytes)}) are kept only by an earlier retention, or because the clock is in doubt.`;
  confirmAction(`Delete the held footage of ${name}?`, 'Delete', h('p', {}, effect), async () => {
    await post(`v3/recordings/release${toQuery({ path: name })}`);
    return `The held footage of ${name} is being deleted.`;
  });
}

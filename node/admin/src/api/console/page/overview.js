// @ts-check
// The start page: the cluster's health and any problems.

/** @import { Detour, Frame, View } from './types.js' */
import { charts } from './charts.js';
import { h, panel } from './dom.js';
import { count, number, sentence } from './format.js';
import { eventList, pathTable, table } from './lists.js';
import { href, nodeLink } from './route.js';
import { welcome } from './setup.js';
import { legend, topology } from './topology.js';

const RECORDING_PROBLEMS = new Map([
  ['copyMissing', 'A recording has no copy'], ['storageDown', 'Second storage down'], ['uploadFails', 'Uploads failing'],
  ['foreignStorage', 'Second storage is foreign'], ['unreadable', 'A folder cannot be read'], ['undeletable', 'Recordings cannot be deleted'],
  ['held', 'Footage is held'], ['clock', 'A clock is wrong'],
]);

/** @type {View} */
export const overviewView = {
  section: 'Overview',
  // The diagram needs the names of more paths than the table shows.
  wants: { paths: 30, events: 12, sort: 'readers' },
  lead: (viewer, frame) => frame?.pathCount === 0 && welcome(viewer),
  render: (frame) => [
    summary(frame),
    charts(frame.history, Object.values(frame.loads)),
    h('div.columns', {},
      panel('Cluster', legend(), topology(frame)),
      panel('Events', h('a', { href: href('events') }, 'All events'), h('div.scroll', { tabindex: 0 }, eventList(frame.events)))),
    detourPanel(frame.status.detours || []),
    panel('Most watched', h('a', { href: href('paths') }, `All paths (${number(frame.pathCount)})`), pathTable({ ...frame, paths: frame.paths.slice(0, 6) }, false)),
  ],
};

/** Lists the problems that need attention, each with a link to its details. */
export function problems(/** @type {Frame} */ { status, loads, failing, unrecorded, recordingProblems }) {
  const found = status.nodes.filter(({ name, state }) => state !== 'up' || !loads[name]).map(({ name, state }) => {
    const words = { up: 'reports no statistics', suspect: 'is suspected', joined: 'has not come up yet' }[state] || `is ${state}`;
    return { text: `Node ${name} ${words}`, state: state === 'down' ? 'error' : 'warning', link: href('node', { node: name }) };
  });
  for (const { name } of status.nodes.filter(({ state, lagging }) => state === 'up' && lagging)) {
    found.push({ text: `Node ${name} lags`, state: 'warning', link: href('node', { node: name }) });
  }
  if (failing) found.push({ text: `${count(failing, 'source')} failing`, state: 'error', link: href('paths', { search: 'failing' }) });
  if (unrecorded) found.push({ text: `${count(unrecorded, 'path')} not being recorded`, state: 'error', link: href('recordings', { search: 'stopped' }) });
  for (const kind of new Set(recordingProblems.map((problem) => problem.kind))) {
    found.push({ text: RECORDING_PROBLEMS.get(kind) || 'A problem with recordings', state: 'warning', link: href('recordings') });
  }
  return [...found, ...status.troubles.map((text) => ({ text: sentence(text), state: 'error', link: href('node', { node: status.node }) }))];
}

/** Lists the pairs of nodes that have no direct link. */
function detourPanel(/** @type {Detour[]} */ detours) {
  return detours.length > 0 && panel('Detours', null, table(detours, ({ from, to }) => `${from} ${to}`, [
    { title: 'From', cell: ({ from }) => nodeLink(from) },
    { title: 'To', cell: ({ to }) => nodeLink(to) },
    { title: 'Through', kind: 'wide', cell: ({ via }) => (via ? nodeLink(via) : h('b.problem', {}, 'No route')) },
  ]));
}

function summary(/** @type {Frame} */ frame) {
  const { nodes, leader, term } = frame.status;
  const up = nodes.filter(({ state }) => state === 'up').length;
  const title = nodes.length === 1 ? `Node ${nodes[0].name} is ${nodes[0].state}`
    : up === nodes.length ? `All ${up} nodes are up` : `${up} of ${nodes.length} nodes in service`;
  return h('div.title', {},
    h('h1', {}, title),
    problems(frame).map(({ text, state, link }) => h('a.badge', { href: link, 'data-state': state }, text)),
    nodes.length > 1 && h('span.soft.end', {}, leader ? `Leader ${leader} · term ${term}` : 'No leader'));
}

// @ts-check
// The detail pages for a path and for a node.

/** @import { Child, Frame, Load, Member, Path, View } from '../types.js' */
import { accessPanels, clearAccess } from '../people/access.js';
import { alternatives, drain, move, undrain } from '../shell/actions.js';
import { cameraPage, closeCamera } from '../cameras/camera.js';
import { POINTS, STEP, charts } from './charts.js';
import { isCluster } from '../shell/connection.js';
import { badge, empty, h, panel } from '../shell/dom.js';
import { age, bitrate, count, milliseconds, number, percent, sentence } from '../shell/format.js';
import { NO_PATHS_ON_NODE, eventList, pathTable, sessionTable, sourceOf, table } from '../shell/lists.js';
import { isAbout, problemPanel } from './problems.js';
import { href, nodeLink, route } from '../shell/route.js';
import { codecName } from '../shared.js';
import { LOSSY, topology } from './topology.js';

/** The load of the open path. Nodes keep no history for single paths. */
const recorded = { step: 0, loads: /** @type {Load[]} */ ([]) };

/** @type {View} */
export const pathView = {
  opensTo: 'staff',
  lists: () => ({ names: route().parameters.path || ',' }),
  wants: { paths: 1, sessions: 10, events: 12 },
  leave() {
    recorded.loads = [];
    closeCamera();
    clearAccess();
  },
  lead(viewer, frame) {
    const [path, nodes] = [frame && openPath(frame), frame?.status.nodes ?? []];
    const canMove = path?.pulled && alternatives(path.node, nodes).length > 0;
    return cameraPage(viewer, path && canMove && h('button', { onclick: () => move(path, nodes) }, 'Move…'));
  },
  render(frame) {
    const path = openPath(frame);
    const access = route().parameters.path && accessPanels(route().parameters.path, frame.applied);
    if (!path) return [access, events(frame)];
    const { name } = path;
    const listed = problemPanel(frame, (problem) => isAbout(problem, 'path', name));
    return [
      // The list lacks a failure that has just begun, and names only some of very many paths.
      listed || [
        path.error && h('p.alert', { 'data-state': 'error' }, h('strong', {}, 'The source is failing. '), sentence(path.error)),
        path.record === 'stopped' && h('p.alert', { 'data-state': 'error' }, h('strong', {}, 'This path is not being recorded. '), h('a', { href: href('recordings', { search: name }) }, 'See why')),
      ],
      access,
      h(isCluster() ? 'div.columns' : 'div.stack', {}, isCluster() && panel('Route through the cluster', null, topology(frame, path)), panel('Stream', null, pathFacts(path, frame))),
      charts(record(path.load, frame), [path.load], ['readers', 'inbound', 'outbound']),
      panel('Sessions', h('a', { href: href('sessions', { path: name }) }, `All (${number(frame.sessionCount)})`), sessionTable(frame)),
      events(frame),
    ];
  },
};

/** @type {View} */
export const nodeView = {
  wants: { paths: 10, sessions: 10, events: 6 },
  render(frame) {
    const [{ node }, { nodes, leader }] = [route().parameters, frame.status];
    // A reinstalled machine can have the same name as a dead member.
    const named = nodes.filter(({ name }) => name === node);
    const [member, load] = [named.find(({ state }) => state !== 'down') || named[0], frame.loads[node]];
    if (!member) return [h('div.title', {}, h('h1', {}, node)), h('p.alert', {}, 'The cluster has no node with this name.'), events(frame)];
    const note = member.state === 'draining' && load && `Draining: ${count(member.paths, 'path')} and ${count(load.readers, 'reader')} are left.`;
    return [
      h('div.title', {}, h('h1', {}, `Node ${node}`), badge(member.state), leader === node && badge('leader'),
        member.state === 'up' && h('button.end', { onclick: () => drain(member, nodes) }, 'Drain…'),
        member.state === 'draining' && h('button.end', { onclick: () => undrain(member) }, 'End drain…')),
      note && h('p.alert', { 'data-state': 'warning' }, note),
      problemPanel(frame, (problem) => problem.nodes.includes(node) || isAbout(problem, 'node', node)),
      (load || member.state === 'down') && charts(frame.history, load ? [load] : []),
      h('div.columns', {}, panel('Links', null, linkTable(node, frame)), panel('Member', null, nodeFacts(member))),
      panel('Paths owned or relayed', h('a', { href: href('paths', { node }) }, `All (${number(frame.pathCount)})`), pathTable(frame, true, NO_PATHS_ON_NODE)),
      panel('Sessions', h('a', { href: href('sessions', { node }) }, `All (${number(frame.sessionCount)})`), sessionTable(frame)),
      events(frame),
    ];
  },
};

const openPath = (/** @type {Frame} */ { paths }) => paths.find(({ name }) => name === route().parameters.path);

const events = (/** @type {Frame} */ frame) => panel('Events', null, h('div.scroll', { tabindex: 0 }, eventList(frame.events)));

function facts(/** @type {Record<string, Child>} */ all) {
  return h('dl', {}, Object.entries(all).map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value || '–'))));
}

/** @type {(path: Path, frame: Frame) => Child} */
function pathFacts(path, frame) {
  return facts({
    ...(isCluster() && { Owner: nodeLink(path.node) }),
    Source: sourceOf(path),
    'Live for': path.state === 'live' && path.since && age(path.since, frame.time),
    ...Object.fromEntries(path.tracks.map((track, at) => [`Track ${at + 1}`, track])),
    ...Object.fromEntries(Object.entries(path.converted).map(([codec, readers]) => [`Converted to ${codecName(codec)}`, count(readers, 'reader')])),
    ...Object.fromEntries(Object.entries(path.renditions).map(([name, readers]) => [`Rendition ${name}`, count(readers, 'reader')])),
    ...Object.fromEntries(Object.entries(path.transcoders).map(([name, state]) => [`Transcoder ${name}`, state])),
    ...(isCluster() && { 'Relayed to': path.relays.map(([, to]) => to).sort().join(', '), 'Standby on': path.standbys.join(', ') }),
    ...(typeof path.seamless === 'boolean' && { 'Last takeover': path.seamless ? 'Seamless' : 'At a keyframe' }),
    ...(path.takeoverReason && { 'Not seamless because': path.takeoverReason }),
  });
}

function nodeFacts(/** @type {Member} */ { zone, role, address, version, id, clockOffsetMs, reaches, acceptsConnections, via }) {
  return facts({
    Zone: zone,
    Role: role,
    Address: address,
    'Accepts connections': typeof acceptsConnections === 'boolean' && (acceptsConnections ? 'Yes' : 'No, it only dials out'),
    Reaches: reaches?.join(', '),
    ...(via ? { 'Reached through': nodeLink(via) } : {}),
    Version: version,
    'Clock offset': milliseconds(clockOffsetMs),
    Id: id,
  });
}

/** @type {(node: string, frame: Frame) => Child} */
function linkTable(node, frame) {
  const links = frame.links.filter(({ from, to, paths }) => from === node || (to === node && paths > 0));
  if (!links.length) return empty('No links to other nodes.');
  return table(links, ({ from, to }) => `${from} ${to}`, [
    { title: 'Direction', kind: 'wide', cell: ({ from, to }) => (from === node ? ['To ', nodeLink(to)] : ['From ', nodeLink(from)]) },
    { title: 'Paths', kind: 'number', cell: ({ paths }) => number(paths) },
    { title: 'Bitrate', kind: 'number', cell: ({ bitsPerSecond }) => bitrate(bitsPerSecond) },
    { title: 'Round trip', kind: 'number', cell: ({ roundTripMs }) => milliseconds(roundTripMs) },
    { title: 'Loss', kind: 'number', cell: ({ lossPercent }) => h((lossPercent || 0) >= LOSSY ? 'b.problem' : 'span', {}, percent(lossPercent)) },
  ]);
}

/**
 * Adds to the path's history. The history restarts after a gap, such as when the tab was hidden.
 * @type {(load: Load, frame: Frame) => Load[]}
 */
function record(load, frame) {
  const step = Math.floor(Date.parse(frame.time) / STEP);
  if (step === recorded.step) recorded.loads.pop();
  else if (step !== recorded.step + 1) recorded.loads = [];
  return Object.assign(recorded, { step, loads: [...recorded.loads, load].slice(-POINTS) }).loads;
}

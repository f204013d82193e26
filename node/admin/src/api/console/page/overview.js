// @ts-check
// The start page: the cluster's health and any problems.

/** @import { Detour, Frame, View } from './types.js' */
import { charts } from './charts.js';
import { h, panel } from './dom.js';
import { number } from './format.js';
import { eventList, pathTable, table } from './lists.js';
import { problemPanel } from './problems.js';
import { href, nodeLink } from './route.js';
import { welcome } from './setup.js';
import { legend, topology } from './topology.js';

/** @type {View} */
export const overviewView = {
  section: 'Overview',
  // The diagram needs the names of more paths than the table shows.
  wants: { paths: 30, events: 12, sort: 'readers' },
  lead: (viewer, frame) => frame?.pathCount === 0 && welcome(viewer),
  render: (frame) => [
    summary(frame),
    problemPanel(frame),
    charts(frame.history, Object.values(frame.loads)),
    h('div.columns', {},
      panel('Cluster', legend(), topology(frame)),
      panel('Events', h('a', { href: href('events') }, 'All events'), h('div.scroll', { tabindex: 0 }, eventList(frame.events)))),
    detourPanel(frame.status.detours || []),
    panel('Most watched', h('a', { href: href('paths') }, `All paths (${number(frame.pathCount)})`), pathTable({ ...frame, paths: frame.paths.slice(0, 6) }, false)),
  ],
};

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
    nodes.length > 1 && h('span.soft.end', {}, leader ? `Leader ${leader} · term ${term}` : 'No leader'));
}

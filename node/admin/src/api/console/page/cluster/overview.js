// @ts-check
// The server's or cluster's health and any problems.

/** @import { Detour, Frame, View } from '../types.js' */
import { charts } from './charts.js';
import { isCluster } from '../shell/connection.js';
import { h, panel } from '../shell/dom.js';
import { count, number } from '../shell/format.js';
import { eventList, pathTable, table } from '../shell/lists.js';
import { problemPanel, urgent } from './problems.js';
import { href, nodeLink } from '../shell/route.js';
import { welcome } from '../people/setup.js';
import { legend, topology } from './topology.js';

/** @type {View} */
export const overviewView = {
  // The diagram needs the names of more paths than the table shows.
  wants: { paths: 30, events: 12, sort: 'readers', cameras: 'true' },
  lead: (viewer, frame) => frame?.pathCount === 0 && welcome(viewer),
  render: (frame) => [
    summary(frame),
    problemPanel(frame),
    charts(frame.history, Object.values(frame.loads)),
    h(isCluster() ? 'div.columns' : 'div.stack', {},
      isCluster() && panel('Cluster', legend(), topology(frame)),
      panel('Events', h('a', { href: href('events') }, 'All events'), h('div.scroll', { tabindex: 0 }, eventList(frame.events)))),
    detourPanel(frame.status.detours || []),
    panel('Most watched', h('a', { href: href('paths') }, `All cameras (${number(frame.pathCount)})`), pathTable({ ...frame, paths: frame.paths.slice(0, 6) }, false)),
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
  const { nodes, leader, term, spareVoters } = frame.status;
  const spare = ` · can lose ${spareVoters > 0 ? count(spareVoters, 'more voter') : 'no more voters'}`;
  const up = nodes.filter(({ state }) => state === 'up').length;
  const problems = urgent(frame).length;
  const [title, detail] = isCluster()
    ? [up === nodes.length ? `All ${up} nodes are up` : `${up} of ${nodes.length} nodes in service`, leader ? `Leader ${leader} · term ${term}${spare}` : 'No leader']
    : [!up ? 'The server takes no new viewers' : problems ? `${count(problems, 'problem')} to look at` : 'No problems found', `Weft ${nodes[0]?.version}`];
  return h('div.title', {}, h('h1', {}, title), !isCluster() && !up && nodeLink(frame.status.node), h('span.soft.end', {}, detail));
}

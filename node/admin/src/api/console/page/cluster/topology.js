// @ts-check
// The cluster diagram. Zones are laid out in two facing columns and all links run between them, so no link crosses a node,
// whatever the number of nodes and the screen width. If a path is given, only its relays are drawn.

/** @import { Frame, Link, Member, Path } from '../types.js' */
import { badge, h, redraw } from '../shell/dom.js';
import { bitrate, count, milliseconds, percent } from '../shell/format.js';
import { isAbout } from './problems.js';
import { href } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';

/** @typedef {{ x: number, y: number, width: number, height: number }} Box */
/** @typedef {Box & { member: Member, facing: number }} Card `facing` is 1 in the left column and -1 in the right */
/** @typedef {{ link: Link, from: Card, to: Card, isTwoWay: boolean }} Edge both directions between two nodes */

/** Sizes in pixels. */
const WIDE = { column: 226, card: 98, padding: 10, label: { width: 116, height: 50 } };
const NARROW = { column: 116, card: 98, padding: 5, label: { width: 56, height: 32 } };
const [NARROW_BELOW, ZONE_TITLE, ZONE_GAP, ARROW] = [680, 30, 16, 9];

const LABELS_MAX = 10;

/** The loss percentage at which a link is drawn as lossy. */
export const LOSSY = 1;

let width = 800;

/** The node under the pointer. Only its links are drawn. */
let pointed = '';

/** Returns whether the diagram's width has changed since it was laid out. */
export function measureTopology() {
  const before = width;
  if (!document.querySelector('.node:hover')) pointed = '';
  width = document.querySelector('.topology')?.clientWidth || width;
  return width !== before;
}

/** @type {(frame: Frame, path?: Path) => HTMLElement} */
export function topology(frame, path) {
  const sizes = width < NARROW_BELOW ? NARROW : WIDE;
  const { zones, cards, height } = layOut(frame.status.nodes, sizes);
  const edges = findEdges(frame.links, cards, path);
  /** @type {Box[]} */
  const taken = [...cards];
  const curves = edges.map((edge) => curve(edge, edges, width - 2 * sizes.column));
  const wires = curves.map((points, at) => (edges[at].link.paths ? Array.from({ length: 30 }, (_, step) => pointOn(points, step / 30)) : []));
  const drawn = edges.flatMap((edge, at) => {
    const { from, to, paths } = edge.link;
    const isProminent = paths > 0 || cards.length <= 3 || pointed !== '';
    if (pointed ? ![from, to].includes(pointed) : !isProminent && sizes === NARROW) return [];
    // Too many labels would hide the links.
    const hasLabel = isProminent && taken.length < cards.length + LABELS_MAX;
    const place = hasLabel && placeLabel(curves[at], paths && !path ? sizes.label : NARROW.label, taken, wires.toSpliced(at, 1).flat());
    return { line: line(edge, curves[at]), label: place && label(edge.link, place, !path && sizes === WIDE && frame.paths) };
  });
  return h('div.topology', { style: `height: ${height}px`, 'data-narrow': sizes === NARROW },
    zones.map((zone) => h('div.zone', { style: position(zone) }, zone.name)),
    h('svg', { width, height, 'aria-hidden': true }, drawn.map(({ line }) => line).reverse()),
    cards.map((card) => nodeCard(card, frame, path)),
    drawn.map(({ label }) => label));
}

export function legend() {
  return h('span.legend', {}, ['relay', 'lossy', 'idle'].map((state) => h('span', { 'data-state': state }, state)));
}

/**
 * Each zone goes to the shorter column. A zone with most of the nodes is split over both.
 * @param {Member[]} members
 * @param {typeof WIDE} sizes
 */
function layOut(members, { column, card, padding }) {
  const sorted = members.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const groups = [...new Set(sorted.map(({ zone }) => zone))].flatMap((name) => {
    const all = sorted.filter(({ zone }) => zone === name);
    const half = Math.floor(all.length / 2);
    return half && all.length > members.length * 0.75 ? [all.slice(0, half), all.slice(half)] : [all];
  });
  const title = members.some(({ zone }) => zone) ? ZONE_TITLE : padding;
  const ends = [0, 0];
  const zones = groups.sort((a, b) => b.length - a.length).map((group) => {
    const [side, height] = [Number(ends[1] < ends[0]), title + group.length * (card + padding)];
    const [x, y] = [(groups.length === 1 ? 0.5 : side) * (width - column), ends[side]];
    ends[side] += height + ZONE_GAP;
    return { name: group[0].zone, group, side, x, y, width: column, height };
  });
  for (const zone of zones) zone.y += (Math.max(...ends) - ends[zone.side]) / 2;
  const cards = zones.flatMap(({ group, side, x, y }) => group.map((member, at) => (
    { member, facing: side ? -1 : 1, x: x + padding, y: y + title + at * (card + padding), width: column - 2 * padding, height: card })));
  return { zones, cards, height: Math.max(...ends) - ZONE_GAP };
}

/**
 * Returns an edge for each pair of nodes, sorted by label priority.
 * @type {(links: Link[], cards: Card[], path?: Path) => Edge[]}
 */
function findEdges(links, cards, path) {
  const alive = new Map(cards.filter(({ member }) => member.state !== 'down').map((card) => [card.member.name, card]));
  /** @type {Map<string, Edge>} */
  const pairs = new Map();
  for (const link of links.toSorted((a, b) => b.paths - a.paths)) {
    const [from, to] = [alive.get(link.from), alive.get(link.to)];
    if (!from || !to || (path && !path.relays.some((relay) => relay[0] === link.from && relay[1] === link.to))) continue;
    const back = pairs.get(to.member.id + from.member.id);
    if (!back) {
      pairs.set(from.member.id + to.member.id, { link: { ...link }, from, to, isTwoWay: false });
    } else if (link.paths) {
      back.isTwoWay = true;
      back.link.paths += link.paths;
      back.link.bitsPerSecond += link.bitsPerSecond;
      back.link.lossPercent = Math.max(back.link.lossPercent || 0, link.lossPercent || 0);
    }
  }
  // An arc within a column has fewer possible label positions.
  const priority = (/** @type {Edge} */ { link, from, to }) => link.paths && 1 + 2 * Number(isLossy(link)) + Number(from.facing === to.facing);
  return [...pairs.values()].sort((a, b) => priority(b) - priority(a));
}

/**
 * Returns the four points of a Bézier curve. A card's edges are spread along its side, ordered so that they do not cross there.
 * @type {(edge: Edge, edges: Edge[], gap: number) => number[][]}
 */
function curve(edge, edges, gap) {
  const anchor = (/** @type {Card} */ card) => {
    const order = (/** @type {Edge} */ { from, to }) => {
      const other = from === card ? to : from;
      return other.facing === card.facing ? 1e9 / (other.y - card.y) : other.y;
    };
    const own = edges.filter(({ from, to }) => from === card || to === card).sort((a, b) => order(a) - order(b));
    const room = (card === edge.to || edge.isTwoWay) && edge.link.paths ? ARROW * card.facing : 0;
    return [card.x + (card.facing > 0 ? card.width : 0) + room, card.y + card.height * (own.indexOf(edge) + 1) / (own.length + 1)];
  };
  const [start, end] = [anchor(edge.from), anchor(edge.to)];
  const bow = Math.max(edge.link.paths ? 110 : 50, Math.abs(end[1] - start[1]) * 0.95) * (width < NARROW_BELOW ? 0.36 : 1);
  const reach = edge.from.facing === edge.to.facing ? Math.min(gap * 0.6, bow) : gap / 2;
  return [start, [start[0] + reach * edge.from.facing, start[1]], [end[0] + reach * edge.to.facing, end[1]], end];
}

/** @type {(points: number[][], t: number) => number[]} */
function pointOn(points, t) {
  const weights = [(1 - t) ** 3, 3 * t * (1 - t) ** 2, 3 * t * t * (1 - t), t ** 3];
  return [0, 1].map((axis) => points.reduce((sum, point, at) => sum + point[axis] * weights[at], 0));
}

/**
 * Finds the free position on a curve that covers the fewest points of `others`, if there is one, and adds it to `taken`.
 * @type {(points: number[][], size: typeof WIDE.label, taken: Box[], others: number[][]) => Box | undefined}
 */
function placeLabel(points, size, taken, others) {
  const places = [0.5, 0.6, 0.4, 0.7, 0.3, 0.78, 0.22, 0.84, 0.16].map((t) => {
    const [x, y] = pointOn(points, t);
    const covered = others.filter((other) => Math.abs(other[0] - x) < size.width / 2 && Math.abs(other[1] - y) < size.height / 2).length;
    return { x: Math.round(x - size.width / 2), y: Math.round(y - size.height / 2), ...size, covered };
  }).sort((a, b) => a.covered - b.covered);
  const free = places.find((a) => taken.every((b) => a.x > b.x + b.width || b.x > a.x + a.width || a.y > b.y + b.height || b.y > a.y + a.height));
  if (free) taken.push(free);
  return free;
}

const isLossy = (/** @type {Link} */ link) => (link.lossPercent || 0) >= LOSSY;
const linkState = (/** @type {Link} */ link) => (link.paths === 0 ? 'idle' : isLossy(link) ? 'lossy' : 'relay');
const position = (/** @type {Box} */ box) => `left: ${box.x}px; top: ${box.y}px; width: ${box.width}px; height: ${box.height}px`;

/** @type {(edge: Edge, points: number[][]) => HTMLElement} */
function line({ link, from, to, isTwoWay }, [start, ...rest]) {
  /** @type {(point: number[], card: Card) => HTMLElement} */
  const arrow = (point, { facing }) => h('path.arrow', { d: `M${point}m0,-5.5v11l${-ARROW * facing},-5.5z` });
  return h('g.link', { 'data-state': linkState(link) },
    h('path.wire', { d: `M${start}C${rest.join(' ')}`, 'stroke-width': Math.min(5, 1 + Math.sqrt(link.paths)) }),
    link.paths > 0 && arrow(rest[2], to), isTwoWay && arrow(start, from));
}

/**
 * Creates a link's label. With `paths`, it also names the paths that the link carries.
 * @type {(link: Link, box: Box, paths: Path[] | false) => HTMLElement}
 */
function label(link, box, paths) {
  const showsLoss = link.paths > 0 && (width >= NARROW_BELOW || isLossy(link));
  const quality = [milliseconds(link.roundTripMs), ...(showsLoss ? [`${percent(link.lossPercent)} loss`] : [])];
  const isCarried = (/** @type {Path} */ { relays }) => relays.some((relay) => relay.includes(link.from) && relay.includes(link.to));
  const lines = paths && link.paths ? [named(link.paths, paths.find(isCarried)), bitrate(link.bitsPerSecond), quality.join(' · ')] : quality;
  return h('div.label', { style: position(box), 'data-state': linkState(link), role: 'group', title: `From ${link.from} to ${link.to}` },
    h('div', {}, lines.map((text) => h('p', {}, text))));
}

/**
 * Names the first path if there are only a few; otherwise gives their number.
 * @type {(total: number, first?: Path) => string}
 */
const named = (total, first) => (first && total > 0 && total < 4 ? titleOf(first.name) + (total > 1 ? ` +${total - 1}` : '') : count(total, 'path'));

function pointAt(/** @type {string} */ node) {
  if (node === pointed) return;
  pointed = node;
  redraw();
}

/** @type {(card: Card, frame: Frame, path?: Path) => HTMLElement} */
function nodeCard(card, frame, path) {
  const { id, name, state, role } = card.member;
  const lines = path ? partInPath(name, path, frame) : workload(card.member, frame);
  const rank = path
    ? (path.node === name && 'owner') || (path.standbys.includes(name) && 'standby')
    : frame.status.leader === name ? 'leader' : role !== 'voter' && role;
  const tag = state === 'up' ? rank : state;
  const attributes = { 'data-key': id, 'data-state': state, 'data-unused': !lines.length, title: name, style: position(card) };
  return h('a.node', { href: href('node', { node: name }), onpointermove: () => pointAt(name), onpointerleave: () => pointAt(''), ...attributes },
    h('strong.dot', {}, name), tag && badge(tag),
    (lines.length ? lines : ['Not involved']).map((text) => h('small', {}, text)));
}

/** @type {(member: Member, frame: Frame) => string[]} */
function workload({ name, state, paths }, { loads, links, paths: known }) {
  if (state === 'down') return ['No contact'];
  const relayed = links.reduce((sum, link) => sum + (link.to === name ? link.paths : 0), 0);
  const [load, isNarrow] = [loads[name], width < NARROW_BELOW];
  return [
    isNarrow ? count(paths, 'path') : `Owns ${named(paths, known.find(({ node }) => node === name))}`,
    relayed && !isNarrow ? `Relays ${named(relayed, known.find(({ relays }) => relays.some(([, to]) => to === name)))}` : '',
    load ? count(load.readers, 'reader') + (isNarrow ? '' : ` · ${bitrate(load.outbound)}`) : 'No statistics',
  ];
}

/** @type {(node: string, path: Path, frame: Frame) => string[]} */
function partInPath(node, path, frame) {
  if (frame.problems.some((problem) => isAbout(problem, 'node', node) && isAbout(problem, 'path', path.name))) return ['The camera waits for it'];
  const [parent] = path.relays.find(([, to]) => to === node) || [];
  const feed = node === path.node ? `${bitrate(path.load.inbound)} in` : parent && `From ${parent}`;
  return feed || path.standbys.includes(node) || path.readers[node] ? [feed || '', count(path.readers[node] || 0, 'reader')] : [];
}

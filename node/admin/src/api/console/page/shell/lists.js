// @ts-check
// The lists of paths, sessions and events. The node searches, sorts and paginates, so the browser holds only the visible rows.

/** @import { Child, ClusterEvent, Column, Frame, Path, View } from '../types.js' */
import { kick } from './actions.js';
import { isCluster } from './connection.js';
import { badge, empty, h } from './dom.js';
import { age, bitrate, bytes, number, protocol, time } from './format.js';
import { nodeLink, pathLink, refine, route } from './route.js';
import { addCameraButton } from '../people/setup.js';
import { hasTiles, layoutControls, tiles } from '../cameras/tiles.js';

export const PAGE_ROWS = 50;

export const NO_PATHS_ON_NODE = 'This node has no cameras now.';

/** Debounce time for searches, in milliseconds. */
const TYPING = 150;

let typing = 0;

export const pathsView = listView('Paths', 'Search name, state, codec', (frame) => [pathList(frame), frame.pathCount]);
export const sessionsView = listView('Sessions', 'Search path, address, user, agent', (frame) => [sessionTable(frame), frame.sessionCount]);
export const eventsView = listView('Events', 'Search events', (frame) => [eventList(frame.events), frame.eventCount]);

/**
 * On a phone each row becomes a card, in which `wide` cells have a line of their own and `minor` ones are left out.
 * @template T
 * @param {T[]} rows
 * @param {(row: T) => string} key
 * @param {Column<T>[]} all
 */
export function table(rows, key, all) {
  const columns = all.filter(({ ofCluster }) => !ofCluster || isCluster());
  const current = route().parameters.sort;
  const heads = columns.map(({ title, kind, sort }) => h('th', { class: kind || false, 'aria-sort': !!sort && sort === current && 'descending' },
    sort ? h('button', { onclick: () => refine({ sort: sort === current ? '' : sort }) }, title) : title));
  const cells = (/** @type {T} */ row) => columns.map(({ title, kind, cell }) => h('td', { class: kind || false, 'data-title': title }, cell(row)));
  return h('table', {}, h('thead', {}, h('tr', {}, heads)), h('tbody', {}, rows.map((row) => h('tr', { 'data-key': key(row) }, cells(row)))));
}

/** @type {(frame: Frame, isSortable: boolean, none?: string) => Child} */
export function pathTable({ paths }, isSortable, none = 'There are no cameras. Add one, or publish a stream to this server.') {
  if (!paths.length) return nothing(none);
  /** @type {(key: 'inbound' | 'outbound') => (path: Path) => string} */
  const rate = (key) => ({ load }) => (load[key] ? bitrate(load[key]) : '–');
  const note = (/** @type {Path} */ { error, record, tracks }) => (
    error || record === 'stopped' ? h('small.problem', {}, error || 'Not being recorded') : h('small', {}, tracks.join(' · ')));
  return table(paths, ({ name }) => name, [
    { title: 'Camera', kind: 'wide', cell: (path) => [pathLink(path.name), note(path)] },
    { title: 'State', kind: 'corner', cell: ({ state }) => badge(state) },
    { title: 'Source', kind: 'minor', cell: sourceOf },
    { title: 'Owner', ofCluster: true, cell: ({ node }) => nodeLink(node) },
    { title: 'Relayed to', ofCluster: true, kind: 'minor', cell: ({ relays }) => relays.map(([, to]) => to).sort().join(', ') || '–' },
    { title: 'Readers', kind: 'number', sort: isSortable && 'readers', cell: ({ load }) => number(load.readers) },
    { title: 'Inbound', kind: 'number', sort: isSortable && 'inbound', cell: rate('inbound') },
    { title: 'Outbound', kind: 'number', sort: isSortable && 'outbound', cell: rate('outbound') },
  ]);
}

function pathList(/** @type {Frame} */ frame) {
  return hasTiles() && frame.paths.length > 0 ? tiles(frame) : pathTable(frame, true, route().parameters.node && NO_PATHS_ON_NODE);
}

export function sourceOf(/** @type {Path} */ { source, pulled, state }) {
  return source && state !== 'unknown' ? `${protocol(source)} ${pulled ? 'pull' : 'push'}` : '–';
}

export function sessionTable(/** @type {Frame} */ { sessions, time: now }) {
  if (!sessions.length) return nothing('No clients are connected.');
  return table(sessions, ({ id, node }) => id + node, [
    { title: 'Client', kind: 'wide', cell: (one) => [one.user && `${userName(one)} · `, one.remoteAddr, clipped(one.userAgent)] },
    { title: 'Camera', kind: 'wide', cell: ({ path, query }) => [pathLink(path), clipped(query && `?${query}`)] },
    { title: 'Role', cell: ({ state }) => badge(state) },
    { title: 'Protocol', cell: ({ list }) => protocol(list) },
    { title: 'Node', ofCluster: true, cell: ({ node }) => nodeLink(node) },
    { title: 'Age', kind: 'number minor', cell: ({ created }) => age(created, now) },
    { title: 'Traffic', kind: 'number', sort: 'bytes', cell: (one) => bytes(one.inboundBytes + one.outboundBytes) },
    { title: 'Action', kind: 'number corner', cell: (one) => h('button', { onclick: () => kick(one), 'aria-label': `Kick ${one.remoteAddr}` }, 'Kick') },
  ]);
}

export function eventList(/** @type {ClusterEvent[]} */ events) {
  if (!events.length) return nothing('No recent events.');
  return h('ol.events', {}, events.map((event) => h('li', { 'data-key': event.id, 'data-state': event.level },
    h('span', {}, event.text), h('time', { datetime: event.time }, time(event.time)), h('small', {}, withoutIds(event.detail)))));
}

/** The id of a user or a token tells a person nothing. The audit trail has the names. */
const withoutIds = (/** @type {string} */ text) => text.replace(/ [\da-f-]{36}/, '');

export function searchBox(/** @type {string} */ placeholder) {
  const { page, parameters } = route();
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target: { value } }) => {
    clearTimeout(typing);
    typing = setTimeout(() => route().page === page && refine({ search: value }), TYPING);
  };
  return h('input.end', { type: 'search', placeholder, 'aria-label': placeholder, maxlength: 100, value: parameters.search || '', oninput });
}

export function pager(/** @type {number} */ total) {
  const offset = Number(route().parameters.offset) || 0;
  const end = Math.min(total, offset + PAGE_ROWS);
  return (offset > 0 || total > PAGE_ROWS) && h('div.pager', {},
    h('span.soft', {}, offset < total && `${number(offset + 1)}–${number(end)} of ${number(total)}`),
    h('button', { disabled: offset === 0, onclick: () => refine({ offset: Math.max(0, Math.min(offset, total) - PAGE_ROWS) }) }, 'Previous'),
    h('button', { disabled: end === total, onclick: () => refine({ offset: end }) }, 'Next'));
}

/** Whether each word of the page's search occurs in one of these texts. */
export function isFound(/** @type {unknown[]} */ ...texts) {
  const all = texts.join(' ').toLowerCase();
  return (route().parameters.search ?? '').toLowerCase().split(/\s+/).every((word) => all.includes(word));
}

/** A guest is known by the note of their link. */
export const userName = (/** @type {{ user: string, note?: string }} */ { user, note }) => (note && user.startsWith('link-') ? `${note} (${user})` : user);

export const nothing = (/** @type {string} */ text) => empty(route().parameters.search ? 'Nothing matches this search.' : text);

const clipped = (/** @type {string} */ text) => h('small.clipped', { title: text }, text);

/** @type {(section: string, placeholder: string, list: (frame: Frame) => [Child, number]) => View} */
function listView(section, placeholder, list) {
  const render = (/** @type {Frame} */ frame) => {
    const [[rows, total], { path, node }] = [list(frame), route().parameters];
    return [
      h('div.title', {},
        h('h1', {}, section === 'Paths' ? 'Cameras' : section, path && [' of ', pathLink(path)], node && [' on ', nodeLink(node)]),
        h('span.badge', {}, number(total)), section === 'Paths' && layoutControls(), searchBox(placeholder),
        section === 'Paths' && addCameraButton()),
      section !== 'Events' && gaps(frame).map((text) => text && h('p.alert', { 'data-state': 'warning' }, text)),
      h('section.panel', {}, rows, pager(total)),
    ];
  };
  return { wants: { [section.toLowerCase()]: PAGE_ROWS, cameras: 'true' }, render };
}

/** Why a list may be incomplete. */
function gaps(/** @type {Frame} */ { status, loads, omitted }) {
  const silent = status.nodes.filter(({ name, state }) => state !== 'down' && !loads[name]).map(({ name }) => name);
  return [
    silent.length > 0 && `Sessions and statistics from ${silent.join(', ')} are missing: unreachable or busy.`,
    omitted > 0 && `Details of ${number(omitted)} paths and sessions are omitted. Use the search to find them.`,
  ];
}

// @ts-check
// Who may see a camera, and who has seen it.

/** @import { AuditEntry, Child, PathAccess } from '../types.js' */
import { get, inUrl } from '../shell/api.js';
import { entryUser } from './audit.js';
import { alert, empty, h, panel } from '../shell/dom.js';
import { time } from '../shell/format.js';
import { networks } from './networks.js';
import { table } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { href, toQuery } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';

/** Milliseconds between two requests. Every node searches its trail for each. */
const REFRESH = 30000;

const ENTRIES_SHOWN = 8;

const ACTIONS = new Map([['read', 'Live'], ['playback', 'Recordings'], ['api', 'Snapshots, as an administrator'], ['snapshot', 'Snapshots'], ['export', 'Download']]);

/** @type {Loaded<PathAccess>} */
const access = new Loaded();
/** @type {Loaded<{ items: AuditEntry[], missingNodes: string[] }>} */
const trail = new Loaded();

export const clearAccess = () => [access, trail].forEach((one) => one.clear());

/** @type {(path: string, revision: number) => Child} */
export function accessPanels(path, revision) {
  const key = `${path} ${revision} ${Math.floor(performance.now() / REFRESH)}`;
  access.use(key, () => get(`v3/paths/access/${inUrl(path)}`));
  trail.use(key, () => get(`cluster/audit${toQuery({ path })}`));
  return h('div.halves', {},
    panel('Who may see it', h('a', { href: href('users') }, 'Users'), access.value ? viewerTable(access.value, path) : empty(access.error || 'Loading…')),
    panel('Who saw it', h('a', { href: href('audit', { path }) }, 'All'), trail.value ? trailTable(trail.value) : empty(trail.error || 'Loading…')));
}

/** @type {(access: PathAccess, camera: string) => Child} */
function viewerTable({ permissions, links, authMethod }, camera) {
  /** @type {Map<string, { who: string, why: string, actions: string[] }>} */
  const rows = new Map();
  /** @type {(who: string, reasons: (string | false)[], action: string) => void} */
  const add = (who, reasons, action) => {
    const why = reasons.filter(Boolean).join('; ');
    rows.set(`${who} ${why}`, { who, why, actions: [...rows.get(`${who} ${why}`)?.actions ?? [], action] });
  };
  const through = (/** @type {string} */ path) => path !== camera && (path.startsWith('~') ? `Pattern ${path}` : path ? `Through ${titleOf(path)}` : 'All cameras');
  for (const { user, action, path, ips } of permissions) {
    add(user === 'any' ? 'Everybody, without a login' : user ?? 'A user with a hashed name', [through(path), ips.length > 0 && `only from ${networks(ips)}`], action);
  }
  for (const { user, note, action, path, expires } of links) add(`A link${user && ` by ${user}`}`, [note, through(path), `until ${time(expires)}`], action);
  const allowed = (/** @type {string[]} */ actions) => [...new Set(actions)].filter((action) => action !== 'api' || !actions.includes('read')).map((action) => ACTIONS.get(action));
  return [
    rows.size ? table([...rows], ([key]) => key, [
      { title: 'Who', kind: 'wide', cell: ([, { who, why }]) => [who, h('small', {}, why)] },
      { title: 'May see', kind: 'wide', cell: ([, { actions }]) => allowed(actions).join(', ') },
    ]) : empty('No user or link.'),
    authMethod !== 'internal' && h('p.caption.soft', {}, `Your ${authMethod === 'jwt' ? 'tokens' : 'authentication endpoint'} may admit others.`),
  ];
}

/** @type {(trail: { items: AuditEntry[], missingNodes: string[] }) => Child} */
function trailTable({ items, missingNodes }) {
  return [
    missingNodes.length > 0 && alert('warning', `The entries of ${missingNodes.join(', ')} are missing.`),
    items.length ? table(items.slice(0, ENTRIES_SHOWN), (entry) => entry.time + entry.node, [
      { title: 'Who', kind: 'wide', cell: entryUser },
      { title: 'Saw', cell: ({ act }) => ACTIONS.get(act) },
      { title: 'When', kind: 'number', cell: (entry) => time(entry.time) },
    ]) : empty('Nobody yet.'),
  ];
}

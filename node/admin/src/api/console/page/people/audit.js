// @ts-check
// The entries of the audit trail. They are loaded on request, because every node is asked.

/** @import { AuditEntry, View } from '../types.js' */
import { get } from '../shell/api.js';
import { alert, empty, h, redraw } from '../shell/dom.js';
import { count, time } from '../shell/format.js';
import { PAGE_ROWS, nothing, pager, searchBox, table, userName } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { nodeLink, pathLink, refine, route, toQuery } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';

/** The acts whose object is a path. */
const PATH_ACTS = ['read', 'snapshot', 'playback', 'export', 'publish', 'ptz', 'talk', 'delete', 'protection'];

/** @type {Loaded<{ items: AuditEntry[], missingNodes: string[] }>} */
const loaded = new Loaded();

/** @type {View} */
export const auditView = {
  wants: {},
  leave: () => loaded.clear(),
  lead({ isAdministrator }) {
    if (!isAdministrator) return null;
    const { search = '', offset = 0, path = '', before = '' } = route().parameters;
    const target = `cluster/audit${toQuery({ search, path, before: Date.parse(before) ? new Date(before).toISOString() : '' })}`;
    const { value, error } = loaded.use(target, () => get(target));
    const rows = value?.items.slice(Number(offset), Number(offset) + PAGE_ROWS) ?? [];
    return [
      h('div.title', {}, h('h1', {}, path ? ['Who saw ', pathLink(path)] : 'Audit trail'),
        h('button.end', { onclick: refresh }, 'Refresh'),
        h('label.check', {}, 'Before', h('input', { type: 'datetime-local', value: before, onchange: ({ target }) => refine({ before: target.value }) })),
        searchBox('Search user, guest, camera, act')),
      error && alert('error', error),
      value && value.missingNodes.length > 0 && alert('warning', `The entries of ${value.missingNodes.join(', ')} are missing.`),
      value ? h('section.panel', {}, entryTable(rows), pager(value.items.length)) : !error && empty('Loading…'),
      h('p.soft', {}, 'These are the newest 100 entries of each class. For others, search, or choose an earlier time.'),
    ];
  },
};

function refresh() {
  loaded.clear();
  redraw();
}

/** @type {(entry: AuditEntry) => import('../types.js').Child} */
export function entryUser({ user, note, address, act, count: total = 0 }) {
  return total ? [count(total, act === 'snapshot' ? 'request' : 'viewer'), h('small', {}, 'Without a login')] : [userName({ user, note }) || '–', h('small', {}, address)];
}

function entryTable(/** @type {AuditEntry[]} */ entries) {
  if (!entries.length) return nothing('There are no entries yet.');
  const outcome = (/** @type {AuditEntry} */ { result, reason, omitted }) => [
    h(result === 'ok' ? 'span' : 'span.problem', {}, result),
    h('small', {}, reason, omitted > 0 && `; ${count(omitted, 'earlier refusal')} of any client not listed`),
  ];
  return table(entries, (entry) => entry.time + entry.node, [
    { title: 'User', kind: 'wide', cell: entryUser },
    { title: 'Object', kind: 'wide', cell: ({ act, object, detail, note }) => [(PATH_ACTS.includes(act) ? titleOf(object) : object) || '–', h('small', {}, act === 'link' && note && `${note} · `, detail)] },
    { title: 'Act', cell: ({ act }) => act },
    { title: 'Time', cell: (entry) => time(entry.time) },
    { title: 'Node', ofCluster: true, cell: ({ node }) => nodeLink(node) },
    { title: 'Result', cell: outcome },
  ]);
}

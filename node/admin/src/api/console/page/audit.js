// @ts-check
// The recent entries of the audit trail. They are loaded on request, because every node is asked.

/** @import { AuditEntry, View } from './types.js' */
import { get } from './api.js';
import { isCluster } from './connection.js';
import { alert, empty, h, redraw } from './dom.js';
import { count, time } from './format.js';
import { PAGE_ROWS, nothing, pager, searchBox, table } from './lists.js';
import { Loaded } from './loaded.js';
import { nodeLink, route, toQuery } from './route.js';

/** @type {Loaded<{ items: AuditEntry[], missingNodes: string[] }>} */
const loaded = new Loaded();

/** @type {View} */
export const auditView = {
  wants: {},
  leave: () => loaded.clear(),
  lead({ isAdministrator }) {
    if (!isAdministrator) return null;
    const { search = '', offset = 0 } = route().parameters;
    const target = `cluster/audit${toQuery({ search })}`;
    const { value, error } = loaded.use(target, () => get(target));
    const rows = value?.items.slice(Number(offset), Number(offset) + PAGE_ROWS) ?? [];
    return [
      h('div.title', {}, h('h1', {}, 'Audit trail'), h('button.end', { onclick: refresh }, 'Refresh'), searchBox('Search user, address, act, object')),
      error && alert('error', error),
      value && value.missingNodes.length > 0 && alert('warning', `The entries of ${value.missingNodes.join(', ')} are missing.`),
      value ? h('section.panel', {}, entryTable(rows), pager(value.items.length)) : !error && empty('Loading…'),
      h('p.soft', {}, `These are the newest entries since ${isCluster() ? 'each node' : 'the server'} started. The log has the others.`),
    ];
  },
};

function refresh() {
  loaded.clear();
  redraw();
}

function entryTable(/** @type {AuditEntry[]} */ entries) {
  if (!entries.length) return nothing('There are no entries yet.');
  const outcome = (/** @type {AuditEntry} */ { result, reason, omitted }) => [
    h(result === 'ok' ? 'span' : 'span.problem', {}, result),
    h('small', {}, reason, omitted > 0 && `; ${count(omitted, 'earlier refusal')} of any client not listed`),
  ];
  return table(entries, (entry) => entry.time + entry.node, [
    { title: 'Time', cell: (entry) => time(entry.time) },
    { title: 'User', kind: 'wide', cell: ({ user, address }) => [user || '–', h('small', {}, address)] },
    { title: 'Act', cell: ({ act }) => act },
    { title: 'Object', kind: 'wide', cell: ({ object, detail }) => [object || '–', h('small', {}, detail)] },
    { title: 'Node', ofCluster: true, cell: ({ node }) => nodeLink(node) },
    { title: 'Result', cell: outcome },
  ]);
}

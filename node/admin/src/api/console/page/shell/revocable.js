// @ts-check
// The page for a list of tokens that can be revoked: links, or saved logins.

/** @import { Column, View } from '../types.js' */
import { confirmAction } from './actions.js';
import { get, send } from './api.js';
import { alert, empty, h } from './dom.js';
import { PAGE_ROWS, nothing, pager, table } from './lists.js';
import { Loaded } from './loaded.js';
import { route, toQuery } from './route.js';

/** Milliseconds after which the list is loaded again. */
const REFRESH = 10000;

/**
 * @template {{ id: string }} T
 * @param {{ title: string, kind: string, none: string, name: (row: T) => string, columns: Column<T>[] }} list
 * @returns {View}
 */
export function revocableList({ title, kind, none, name, columns }) {
  /** @type {Loaded<{ items: T[], itemCount: number }>} */
  const loaded = new Loaded();
  const effect = `Whoever is using it is disconnected at once.${kind === 'logins' ? ' Links that were shared from there stay valid until you revoke them too.' : ''}`;
  const revoke = (/** @type {T} */ row) => confirmAction(`Revoke ${name(row)}?`, 'Revoke', h('p', {}, effect), async () => {
    await send('DELETE', `v3/${kind}/delete/${row.id}`);
    loaded.clear();
    window.dispatchEvent(new Event('changed'));
    return `Revoked ${name(row)}.`;
  });
  /** @type {Column<T>} */
  const action = { title: 'Action', kind: 'number corner', cell: (row) => h('button', { onclick: () => revoke(row), 'aria-label': `Revoke ${name(row)}` }, 'Revoke…') };
  return {
    opensTo: 'staff',
    leave: () => loaded.clear(),
    lead() {
      const query = toQuery({ itemsPerPage: PAGE_ROWS, page: Math.floor(Number(route().parameters.offset || 0) / PAGE_ROWS) });
      const { value, error } = loaded.use(`${query} ${Math.floor(performance.now() / REFRESH)}`, () => get(`v3/${kind}/list${query}`));
      const rows = value?.items.length ? table(value.items, ({ id }) => id, [...columns, action]) : nothing(none);
      return [
        h('div.title', {}, h('h1', {}, title)),
        error && alert('error', error),
        value ? h('section.panel', {}, rows, pager(value.itemCount)) : !error && empty('Loading…'),
      ];
    },
  };
}

// @ts-check
// Links to a camera or a moment: plain ones for people who can log in, and those that expire for people who cannot.

/** @import { AccessLink, Camera, View } from './types.js' */
import { confirmAction, footer, openDialog } from './actions.js';
import { get, post, send } from './api.js';
import { alert, empty, h } from './dom.js';
import { choice, copyable, field, pair, textOf } from './fields.js';
import { time } from './format.js';
import { PAGE_ROWS, nothing, pager, table } from './lists.js';
import { Loaded } from './loaded.js';
import { href, pathLink, route, toQuery } from './route.js';

const ACTIONS = new Map([['read', 'Watch live'], ['playback', 'Play all recordings'], ['publish', 'Publish']]);

const LIFETIMES = [['3600', '1 hour'], ['86400', '1 day'], ['604800', '7 days'], ['2592000', '30 days'], ['31536000', '1 year']];

/** Milliseconds after which the list is loaded again. */
const REFRESH = 10000;

/** @type {Loaded<{ items: AccessLink[], itemCount: number }>} */
const loaded = new Loaded();

/** @type {View} */
export const linksView = {
  section: 'Links',
  opensTo: 'staff',
  lists: () => ({ itemsPerPage: 1 }),
  leave: () => loaded.clear(),
  lead() {
    const query = toQuery({ itemsPerPage: PAGE_ROWS, page: Math.floor(Number(route().parameters.offset || 0) / PAGE_ROWS) });
    const { value, error } = loaded.use(`${query} ${Math.floor(performance.now() / REFRESH)}`, () => get(`v3/links/list${query}`));
    return [
      h('div.title', {}, h('h1', {}, 'Links that expire')),
      error && alert('error', error),
      value ? h('section.panel', {}, linkTable(value.items), pager(value.itemCount)) : !error && empty('Loading…'),
    ];
  },
};

function linkTable(/** @type {AccessLink[]} */ links) {
  if (!links.length) return nothing('There are none. Make one with Share on a camera’s page.');
  return table(links, ({ id }) => id, [
    { title: 'Path', kind: 'wide', cell: ({ path, note }) => [pathLink(path), h('small', {}, note)] },
    { title: 'Allows', cell: ({ action }) => ACTIONS.get(action) },
    { title: 'Made by', cell: ({ user }) => user || '–' },
    { title: 'Expires', cell: ({ expires }) => time(expires) },
    { title: 'Action', kind: 'number corner', cell: (link) => h('button', { onclick: () => revoke(link), 'aria-label': `Revoke the link to ${link.path}` }, 'Revoke…') },
  ]);
}

function revoke(/** @type {AccessLink} */ { id, path }) {
  confirmAction(`Revoke this link to ${path}?`, 'Revoke', h('p', {}, 'Whoever is using it is disconnected at once.'), async () => {
    await send('DELETE', `v3/links/delete/${id}`);
    loaded.clear();
    window.dispatchEvent(new Event('changed'));
    return 'The link is revoked.';
  });
}

/**
 * @param {Camera} camera
 * @param {string} at the moment that is being played, if any
 */
export function share({ name, linkActions }, at) {
  const address = (/** @type {Record<string, string>} */ more) => new URL(href('path', { path: name, ...more }), location.href).href;
  const actions = [...ACTIONS].filter(([action]) => linkActions.includes(action));
  const [inputs, result] = [h('fieldset', { hidden: !actions.length }), h('div.stack', { hidden: true })];
  const make = h('button.primary', { hidden: !actions.length }, 'Make link');
  inputs.append(h('legend', {}, 'For somebody without a login'),
    pair(choice('May', 'action', actions, at ? 'playback' : 'read'), choice('For', 'lifetime', LIFETIMES, '86400')),
    field('Note', 'note', { maxlength: 100, placeholder: 'Who gets it' }));
  const plain = copyable(at ? `This moment, ${time(at)}, for people who can log in` : 'For people who can log in', address({ at }));
  const content = (/** @type {() => void} */ close) => [plain, inputs, result, footer(h('button', { type: 'button', onclick: close }, 'Close'), make)];
  openDialog(`Share ${name}`, content, async (form) => {
    if (inputs.hidden) return;
    const action = textOf(form, 'action');
    const { token, expires } = await post('v3/links/add', { path: name, action, validForSeconds: Number(form.get('lifetime')), note: textOf(form, 'note') });
    result.replaceChildren(
      action === 'publish' ? copyable('Stream key, or the end of any URL to publish to', `${name}?token=${token}`)
        : copyable('For somebody without a login', address({ at: action === 'playback' ? at : '', token })),
      h('p.soft', {}, `It works until ${time(expires)}, and is shown only now. You can revoke it on the page Links.`));
    [inputs.hidden, make.hidden, result.hidden] = [true, true, false];
    result.querySelector('button')?.focus();
  });
}

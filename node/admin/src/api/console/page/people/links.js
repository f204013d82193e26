// @ts-check
// Links to a camera or a moment: plain ones for people who can log in, and those that expire for people who cannot.

/** @import { AccessLink, Camera } from '../types.js' */
import { footer, openDialog } from '../shell/actions.js';
import { get, post, send } from '../shell/api.js';
import { publishingFields } from '../cameras/encoder.js';
import { h } from '../shell/dom.js';
import { choice, copyable, field, pair, textOf } from '../shell/fields.js';
import { time } from '../shell/format.js';
import { revocableList } from '../shell/revocable.js';
import { href, pathLink } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';

const ACTIONS = new Map([['read', 'Watch live'], ['playback', 'Play all recordings'], ['publish', 'Publish']]);

const LIFETIMES = [['3600', '1 hour'], ['86400', '1 day'], ['604800', '7 days'], ['2592000', '30 days'], ['31536000', '1 year']];

export const linksView = revocableList({
  title: 'Links that expire',
  kind: 'links',
  none: 'There are none. Make one with Share on a camera’s page.',
  name: (/** @type {AccessLink} */ { path, streamKey }) => `the ${streamKey ? 'stream key of' : 'link to'} ${titleOf(path)}`,
  columns: [
    { title: 'Camera', kind: 'wide', cell: ({ path, note }) => [pathLink(path), h('small', {}, note)] },
    { title: 'Allows', cell: ({ action }) => ACTIONS.get(action) },
    { title: 'Made by', cell: ({ user }) => user || '–' },
    { title: 'Expires', cell: ({ expires, streamKey }) => (streamKey ? 'Never' : time(expires)) },
  ],
});

/**
 * If the response to an attempt is lost, its link exists although nobody has the token. This revokes such links, and returns the others.
 * @type {(wanted: Pick<AccessLink, 'path' | 'action' | 'note'>, earlier: AccessLink[] | null) => Promise<AccessLink[]>}
 */
async function revokeUnseen({ path, action, note }, earlier) {
  /** @type {{ items: AccessLink[] }} */
  const { items } = await get('v3/links/list?itemsPerPage=100000');
  const unseen = items.filter((link) => earlier?.every(({ id }) => id !== link.id) && link.path === path && link.action === action && link.note === note);
  await Promise.all(unseen.map(({ id }) => send('DELETE', `v3/links/delete/${id}`)));
  return earlier ?? items;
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
  /** The links before the first attempt. @type {AccessLink[] | null} */
  let earlier = null;
  openDialog(`Share ${titleOf(name)}`, content, async (form) => {
    if (inputs.hidden) return;
    const action = textOf(form, 'action');
    const wanted = { path: name, action, note: textOf(form, 'note') };
    // Only administrators learn the ports.
    const keys = action === 'publish' ? await get('v3/config/global/get?records=false').catch(() => ({})) : {};
    earlier = await revokeUnseen(wanted, earlier);
    const { token, expires } = await post('v3/links/add', { ...wanted, validForSeconds: Number(form.get('lifetime')) });
    result.replaceChildren(
      action === 'publish' ? h('div.stack', {}, publishingFields(keys, name, token))
        : copyable('For somebody without a login', address({ at: action === 'playback' ? at : '', token })),
      h('p.soft', {}, `It works until ${time(expires)}, and is shown only now. You can revoke it under People.`));
    [inputs.hidden, make.hidden, result.hidden] = [true, true, false];
    result.querySelector('button')?.focus();
  });
}

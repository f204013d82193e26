// @ts-check
// Links to a camera or a moment: plain ones for people who can log in, and those that expire for people who cannot.

/** @import { AccessLink, Camera } from '../types.js' */
import { footer, openDialog } from '../shell/actions.js';
import { post } from '../shell/api.js';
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
  name: (/** @type {AccessLink} */ { path }) => `the link to ${titleOf(path)}`,
  columns: [
    { title: 'Camera', kind: 'wide', cell: ({ path, note }) => [pathLink(path), h('small', {}, note)] },
    { title: 'Allows', cell: ({ action }) => ACTIONS.get(action) },
    { title: 'Made by', cell: ({ user }) => user || '–' },
    { title: 'Expires', cell: ({ expires }) => time(expires) },
  ],
});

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
  openDialog(`Share ${titleOf(name)}`, content, async (form) => {
    if (inputs.hidden) return;
    const action = textOf(form, 'action');
    const { token, expires } = await post('v3/links/add', { path: name, action, validForSeconds: Number(form.get('lifetime')), note: textOf(form, 'note') });
    result.replaceChildren(
      action === 'publish' ? copyable('Stream key, or the end of any URL to publish to', `${name}?token=${token}`)
        : copyable('For somebody without a login', address({ at: action === 'playback' ? at : '', token })),
      h('p.soft', {}, `It works until ${time(expires)}, and is shown only now. You can revoke it under People.`));
    [inputs.hidden, make.hidden, result.hidden] = [true, true, false];
    result.querySelector('button')?.focus();
  });
}

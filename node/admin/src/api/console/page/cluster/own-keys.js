// @ts-check
// The keys of this node alone that have been changed through the API, such as its protocols. No revision has them.

/** @import { Child, Difference } from '../types.js' */
import { confirmAction } from '../shell/actions.js';
import { send } from '../shell/api.js';
import { differences } from '../shell/differences.js';
import { alert, h, panel } from '../shell/dom.js';

/** The node lists what would change if they were undone. */
const asMade = (/** @type {Difference[]} */ own) => own.map(({ key, from, to }) => ({ key, from: to, to: from }));

/** @type {(own: Difference[]) => Child} */
export function ownKeysPanel(own) {
  if (!own.length) return null;
  const button = h('button', { onclick: () => undo(own) }, 'Undo…');
  return panel('Changed on this server only', button, differences(asMade(own)));
}

/** For the review of a restore. @type {(own: Difference[]) => Child} */
export function ownKeysWarning(own) {
  const keys = own.map(({ key }) => key).join(', ');
  return keys && alert('warning', `This does not undo what was changed on this server only: ${keys}.`);
}

function undo(/** @type {Difference[]} */ own) {
  const content = [h('p', {}, 'The values of its file apply again at once.'), differences(own)];
  confirmAction('Undo the changes on this server?', 'Undo', content, async () => {
    const unset = Object.fromEntries(own.map(({ key }) => [key, null]));
    await send('PATCH', 'v3/config/global/patch', unset, { 'Content-Type': 'application/merge-patch+json' });
    return 'The changes are undone.';
  });
}

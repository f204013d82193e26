// @ts-check
// The form for a path's forwards. Stream keys are never shown: a field that is left empty keeps its destination.

/** @import { Keys } from '../types.js' */
import { get, inUrl } from '../shell/api.js';
import { invalid, openChange } from '../shell/change.js';
import { h } from '../shell/dom.js';
import { VERBATIM, checkbox, field, textOf } from '../shell/fields.js';
import { entryOf, ownEntryWarning, pathStep } from './path-form.js';
import { titleOf } from '../shell/titles.js';

export async function editForwards(/** @type {string} */ name) {
  const edits = await entryOf(name);
  /** @type {Keys[]} */
  const shown = edits?.body.forward ?? [];
  const rows = shown.map(({ dest, disabled }, at) => h('div.stack.forward', {},
    field(dest, `dest${at}`, { ...VERBATIM, placeholder: 'Enter a URL to replace it' }),
    h('div.checks', {}, checkbox('On', `on${at}`, !disabled), checkbox('Remove', `remove${at}`, false))));
  openChange({
    title: `Forwards of ${titleOf(name)}`,
    verb: 'Save',
    fields: [rows, field('New destination', 'dest', { ...VERBATIM, inputmode: 'url', placeholder: 'rtmps://a.rtmps.youtube.com/live2#STREAM-KEY' },
      'RTMP, RTSP, SRT, UDP or WHIP. A stream key follows the #.')],
    edits,
    async plan(form) {
      const isChanged = (/** @type {Keys} */ { disabled }, /** @type {number} */ at) => (
        form.has(`remove${at}`) || textOf(form, `dest${at}`) !== '' || form.has(`on${at}`) === Boolean(disabled));
      const dest = textOf(form, 'dest');
      if (!dest && !shown.some(isChanged)) throw invalid('Nothing has been changed');
      const entered = [dest, ...shown.map((_, at) => textOf(form, `dest${at}`))];
      if (entered.some((url) => url && !/^[\w+]+:\/\//.test(url))) throw invalid('A destination needs its protocol, as in rtmp://example.com/live#STREAM-KEY');
      // Destinations that differ only in their key look alike without it.
      /** @type {Keys[]} */
      const stored = edits ? (await get(`v3/config/paths/get/${inUrl(name)}?secrets=true`)).forward : [];
      const kept = stored.flatMap((record, at) => (
        form.has(`remove${at}`) ? [] : [{ ...record, dest: textOf(form, `dest${at}`) || record.dest, disabled: !form.has(`on${at}`) }]));
      const forward = [...kept, ...(dest ? [{ dest }] : [])].map((record) => Object.fromEntries(Object.entries(record).filter(([, value]) => value)));
      return {
        step: pathStep(edits ? 'patch' : 'add', name, { forward }),
        effects: [!edits && ownEntryWarning(name), h('p', {}, 'Destinations that are on get the stream at once. Those that are removed or switched off are disconnected.')],
        done: () => 'Saved.',
      };
    },
  });
}

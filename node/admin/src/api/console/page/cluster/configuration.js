// @ts-check
// The shared configuration: its revisions, their changes, and rollback. The node redacts secrets.

/** @import { Child, Difference, Frame, Revision, View } from '../types.js' */
import { confirmAction, toast } from '../shell/actions.js';
import { explain, get, newRequestKey, post } from '../shell/api.js';
import { isCluster } from '../shell/connection.js';
import { differences, settingLines } from '../shell/differences.js';
import { alert, badge, empty, h, panel } from '../shell/dom.js';
import { sentence, time } from '../shell/format.js';
import { PAGE_ROWS, isFound, nothing, pager, searchBox } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { ownKeysPanel, ownKeysWarning } from './own-keys.js';
import { problemPanel } from './problems.js';
import { consequences, worstFirst } from '../shell/review.js';
import { refine, route } from '../shell/route.js';

/** @typedef {{ history: Revision[], shown: number, settings: string[][], inForce: string[][], changes: Difference[] | null, own: Difference[] }} Shown */

/** The problems that this page shows. */
const CODES = ['fileNotLoaded', 'usersNotApplied', 'fileDiffers', 'fileOverridden', 'passwordMissing', 'permissionIgnored', 'pathUnplaceable'];

/** @type {Loaded<Shown>} */
const loaded = new Loaded();

/** @type {View} */
export const configurationView = {
  wants: {},
  leave: () => loaded.clear(),
  render(frame) {
    const wanted = Number(route().parameters.revision ?? frame.revision);
    const { value, error } = loaded.use(`${frame.revision} ${frame.applied} ${wanted}`, () => load(wanted));
    return [
      h('div.title', {}, h('h1', {}, 'Configuration'), searchBox('Search keys and values')),
      problemPanel(frame, ({ code }) => CODES.includes(code)),
      error && alert('error', error, ' ', h('button', { onclick: () => loaded.clear() }, 'Try again')),
      value ? content(value, frame) : !error && empty('Loading…'),
    ];
  },
};

/** @type {(shown: number) => Promise<Shown>} */
async function load(shown) {
  /** @type {Revision[]} */
  const history = await get('cluster/config/history');
  const previous = history.sort((a, b) => b.revision - a.revision).find(({ revision }) => revision < shown);
  const [{ own = [] }, { says }, global, defaults, diff] = await Promise.all([
    get('cluster/config'),
    get(`cluster/config/revisions/${shown}`),
    get('v3/config/global/get?records=false'),
    get('v3/config/pathdefaults/get'),
    previous && get(`cluster/config/diff?from=${previous.revision}&to=${shown}`),
  ]);
  const lines = (/** @type {object} */ keys, prefix = '') => Object.entries(keys).flatMap(([key, value]) => settingLines(prefix + key, value));
  const inForce = [...lines(global), ...lines(defaults, 'pathDefaults.')];
  return { history, shown, settings: lines(says), inForce, changes: diff ? diff.differences : null, own };
}

/** @type {(loaded: Shown, frame: Frame) => Child} */
function content({ history, shown, settings, inForce, changes, own }, frame) {
  const { offset = 0, all = '' } = route().parameters;
  const found = (all ? inForce : settings).filter((setting) => isFound(...setting));
  const rows = found.slice(Number(offset), Number(offset) + PAGE_ROWS).map(([key, value]) => h('div', {}, h('dt', {}, key), h('dd', {}, value)));
  const action = shown === frame.revision ? badge('current') : h('button', { onclick: () => restore(shown, own) }, 'Restore…');
  const scopes = [['', `Set in revision ${shown}`], ['yes', isCluster() ? `In effect on ${frame.status.node}` : 'In effect']].map(([value, title]) => (
    h('button', { 'aria-pressed': String(all === value), onclick: () => refine({ all: value }) }, title)));
  const entry = (/** @type {Revision} */ { revision, what, user, node, time: at }) => (
    h('button.revision', { 'data-key': revision, 'aria-current': revision === shown, onclick: () => showRevision(revision) },
      sentence(what || 'the file').slice(0, -1),
      h('small', {}, [`Revision ${revision}`, at && time(at), user, isCluster() && node].filter(Boolean).join(' · '))));
  return h('div.columns.top', {},
    h('div.stack', {},
      panel(`Changes in revision ${shown}`, action, changes ? differences(changes) : empty('This is the oldest revision.')),
      panel('Settings', h('div.buttons', {}, scopes),
        rows.length ? h('dl.settings', {}, rows) : nothing('Nothing is set.'), pager(found.length))),
    h('div.stack', {}, ownKeysPanel(own), panel('History', null, history.map(entry))));
}

function showRevision(/** @type {number} */ revision) {
  refine({ revision: String(revision), all: '' });
  // On a phone, the history is below all else.
  window.scrollTo(0, 0);
}

/** Previews a rollback. It is refused if the configuration changes before the user confirms. */
async function restore(/** @type {number} */ revision, /** @type {Difference[]} */ own) {
  try {
    const trial = await post('cluster/config/rollback', { revision, dryRun: true });
    const preview = h('div.review', {}, worstFirst(h('p', {}, 'The settings of that revision apply at once.'), await consequences(trial), revision > 0 && ownKeysWarning(own)));
    const key = newRequestKey();
    confirmAction(`Restore revision ${revision}?`, 'Restore', preview, async () => {
      await post('cluster/config/rollback', { revision }, { 'If-Match': `"${trial.revision}"`, 'Idempotency-Key': key });
      refine({ revision: '' });
      return `Restored revision ${revision}.`;
    });
  } catch (error) {
    toast(explain(error));
  }
}

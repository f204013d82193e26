// @ts-check
// The shared configuration: its revisions, their changes, and rollback. The node redacts secrets.

/** @import { Child, Difference, Frame, Revision, View } from './types.js' */
import { confirmAction, toast } from './actions.js';
import { explain, get, post } from './api.js';
import { badge, empty, h, panel, redraw } from './dom.js';
import { number, sentence, time } from './format.js';
import { PAGE_ROWS, nothing, pager, searchBox } from './lists.js';
import { problemPanel } from './problems.js';
import { refine, route } from './route.js';

/** @typedef {{ history: Revision[], shown: number, settings: string[][], inForce: string[][], changes: Difference[] | null }} Loaded */

/** The problems that this page shows. */
const CODES = ['fileNotLoaded', 'usersNotApplied', 'fileDiffers', 'permissionIgnored', 'pathUnplaceable'];

/** The requested revisions and the last response. */
let state = { key: '', error: '', loaded: /** @type {Loaded | null} */ (null) };

/** @type {View} */
export const configurationView = {
  section: 'Config',
  wants: {},
  leave() {
    state = { key: '', error: '', loaded: null };
  },
  render(frame) {
    refresh(frame.revision, Number(route().parameters.revision ?? frame.revision));
    const retry = () => {
      state.key = '';
      redraw();
    };
    return [
      h('div.title', {}, h('h1', {}, 'Configuration'), searchBox('Search keys and values')),
      problemPanel(frame, ({ code }) => CODES.includes(code)),
      state.error && h('p.alert', { 'data-state': 'error' }, state.error, ' ', h('button', { onclick: retry }, 'Try again')),
      state.loaded ? content(state.loaded, frame) : !state.error && empty('Loading…'),
    ];
  },
};

/** @type {(current: number, wanted: number) => Promise<void>} */
async function refresh(current, wanted) {
  const key = `${current} ${wanted}`;
  if (state.key === key) return;
  const own = { ...state, key, error: '' };
  state = own;
  try {
    own.loaded = await load(wanted);
  } catch (error) {
    own.error = explain(error);
  }
  redraw();
}

/** @type {(shown: number) => Promise<Loaded>} */
async function load(shown) {
  /** @type {Revision[]} */
  const history = await get('cluster/config/history');
  const previous = history.sort((a, b) => b.revision - a.revision).find(({ revision }) => revision < shown);
  const [{ says }, global, defaults, diff] = await Promise.all([
    get(`cluster/config/revisions/${shown}`),
    get('v3/config/global/get'),
    get('v3/config/pathdefaults/get'),
    previous && get(`cluster/config/diff?from=${previous.revision}&to=${shown}`),
  ]);
  const lines = (/** @type {object} */ keys, prefix = '') => Object.entries(keys).map(([key, value]) => [prefix + key, text(value)]);
  const inForce = [...lines(global), ...lines(defaults, 'pathDefaults.')];
  return { history, shown, settings: lines(says), inForce, changes: diff ? diff.differences : null };
}

/** @type {(loaded: Loaded, frame: Frame) => Child} */
function content({ history, shown, settings, inForce, changes }, frame) {
  const { search = '', offset = 0, all = '' } = route().parameters;
  const found = (all ? inForce : settings).filter((setting) => setting.join(' ').toLowerCase().includes(search.trim().toLowerCase()));
  const rows = found.slice(Number(offset), Number(offset) + PAGE_ROWS).map(([key, value]) => h('div', {}, h('dt', {}, key), h('dd', {}, value)));
  const action = shown === frame.revision ? badge('current') : h('button', { onclick: () => restore(shown) }, 'Restore…');
  const scopes = [['', `Set in revision ${shown}`], ['yes', `In effect on ${frame.status.node}`]].map(([value, title]) => (
    h('button', { 'aria-pressed': String(all === value), onclick: () => refine({ all: value }) }, title)));
  const entry = (/** @type {Revision} */ { revision, what, user, node, time: at }) => (
    h('button.revision', { 'data-key': revision, 'aria-current': revision === shown, onclick: () => refine({ revision: String(revision), all: '' }) },
      sentence(what || 'the file').slice(0, -1),
      h('small', {}, [`Revision ${revision}`, at && time(at), user, node].filter(Boolean).join(' · '))));
  return h('div.columns.top', {},
    h('div.stack', {},
      panel(`Changes in revision ${shown}`, action, changes ? differences(changes) : empty('This is the oldest revision.')),
      panel('Settings', h('div.buttons', {}, scopes),
        rows.length ? h('dl.settings', {}, rows) : nothing('Nothing is set.'), pager(found.length))),
    panel('History', null, history.map(entry)));
}

export function differences(/** @type {Difference[]} */ all) {
  if (!all.length) return empty('No differences.');
  const lines = all.slice(0, PAGE_ROWS).map(({ key, from, to }) => [
    from !== null && h('del', {}, `− ${key}: ${text(from)}`),
    to !== null && h('ins', {}, `+ ${key}: ${text(to)}`),
  ]);
  return h('div.diff', {}, lines, all.length > PAGE_ROWS && h('small.caption', {}, `and ${number(all.length - PAGE_ROWS)} more`));
}

/** Previews a rollback. It is refused if the configuration changes before the user confirms. */
async function restore(/** @type {number} */ revision) {
  try {
    const trial = await post('cluster/config/rollback', { revision, dryRun: true });
    const warnings = /** @type {string[]} */ (trial.warnings).map((warning) => h('p.problem', {}, warning));
    const preview = [h('p', {}, 'All nodes apply these changes at once.'), differences(trial.differences), warnings];
    confirmAction(`Restore revision ${revision}?`, 'Restore', preview, async () => {
      await post('cluster/config/rollback', { revision }, { 'If-Match': `"${trial.revision}"` });
      refine({ revision: '' });
      return `Restored revision ${revision}.`;
    });
  } catch (error) {
    toast(explain(error));
  }
}

const text = (/** @type {unknown} */ value) => (typeof value === 'string' && value ? value : JSON.stringify(value));

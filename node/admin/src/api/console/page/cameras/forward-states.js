// @ts-check
// Shows on a camera's page whether each of its forwards works.

/** @import { Camera, Child } from '../types.js' */
import { get } from '../shell/api.js';
import { badge, empty, h, panel } from '../shell/dom.js';
import { withoutKeys } from '../shell/effects.js';
import { bitrate, sentence } from '../shell/format.js';
import { table } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { toQuery } from '../shell/route.js';

/**
 * @typedef {object} Forward
 * @property {string} id
 * @property {{ dest: string, disabled: boolean }} conf
 * @property {string} state
 * @property {string} lastError
 * @property {string} degraded
 * @property {number} outboundBitrate
 */

/** Milliseconds between two requests. */
const REFRESH = 3000;

/** @type {Loaded<{ items: Forward[] }>} */
const loaded = new Loaded();

export const clearForwardStates = () => loaded.clear();

function stateOf(/** @type {Forward} */ { conf, state }) {
  if (conf.disabled) return 'disabled';
  return { forwarding: 'live', error: 'failing' }[state] ?? 'waiting';
}

function destination(/** @type {Forward} */ { conf, lastError, degraded }) {
  const problem = lastError || degraded;
  return [conf.dest, problem && h('small.problem', {}, sentence(withoutKeys(problem)))];
}

/** For administrators. @type {(camera: Camera) => Child} */
export function forwardPanel({ name, forwardCount }) {
  if (!forwardCount) return null;
  const key = `${forwardCount} ${Math.floor(performance.now() / REFRESH)}`;
  const { value, error } = loaded.use(key, () => get(`v3/paths/forward/list${toQuery({ path: name })}`));
  if (!value) return panel('Forwards', null, empty(error || 'Loading…'));
  const rows = table(value.items, ({ id }) => id, [
    { title: 'Destination', kind: 'wide', cell: destination },
    { title: 'State', kind: 'corner', cell: (forward) => badge(stateOf(forward)) },
    { title: 'Sending', kind: 'number', cell: ({ outboundBitrate: rate }) => (rate ? bitrate(rate) : '–') },
  ]);
  return panel('Forwards', null, rows);
}

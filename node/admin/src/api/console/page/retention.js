// @ts-check
// The fields for recording and retention, and the form that sets them for all paths.

/** @import { Child, Effect, Keys, RecordingStatus, Step } from './types.js' */
import { get } from './api.js';
import { dryRun, openChange, original } from './change.js';
import { h } from './dom.js';
import { checkbox, choice, field, pair } from './fields.js';
import { count } from './format.js';
import { START_PLAYBACK, isPlaybackOff, playbackEffect } from './playback.js';

const UNITS = { d: 86400, h: 3600, m: 60, s: 1 };

/** The length of a duration as the API writes it, such as `2d12h0m0s`. */
function secondsOf(/** @type {string} */ duration) {
  const parts = [...duration.matchAll(/([\d.]+)([dhms])(?!s)/g)];
  return parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * UNITS[/** @type {keyof UNITS} */ (unit)], 0);
}

/** @returns {[number, keyof UNITS]} */
function inLargestUnit(/** @type {number} */ seconds) {
  const unit = /** @type {const} */ (['d', 'h', 'm']).find((name) => seconds % UNITS[name] === 0) || 's';
  return [seconds / UNITS[unit], unit];
}

const UNIT_NAMES = { d: 'day', h: 'hour', m: 'minute', s: 'second' };

/** A retention in words. */
export function keptFor(/** @type {number} */ seconds) {
  const [amount, unit] = inLargestUnit(seconds);
  return seconds ? count(amount, UNIT_NAMES[unit]) : 'ever';
}

/** A forecast time in words. */
export function roughly(/** @type {number} */ seconds) {
  if (seconds > 730 * UNITS.d) return 'over 2 years';
  const unit = /** @type {const} */ (['d', 'h']).find((name) => seconds >= 2 * UNITS[name]) || 'm';
  return count(Math.floor(seconds / UNITS[unit]), UNIT_NAMES[unit]);
}

/** How much footage fits on a camera's disk at the present rate of all cameras. It stands out if that is less than the retention. */
export function diskAllowance(/** @type {RecordingStatus} */ { paths, disks }, /** @type {string} */ name) {
  const path = paths.find((one) => one.name === name);
  // The status does not tell which of a node's disks a path is on, so the fullest counts.
  const own = disks.filter(({ node }) => !path?.node || node === path.node);
  const seconds = Math.min(...own.map((disk) => (disk.shortPaths.includes(name) ? disk.shortSeconds : (disk.days ?? Infinity) * UNITS.d)));
  if (!path || seconds === Infinity) return null;
  if (own.some((disk) => disk.stopsInSeconds !== null)) return h('b.problem', {}, `only ${roughly(seconds)}, then recording stops`);
  return seconds < (path.retentionSeconds ?? 0) ? h('b.problem', {}, `only ${roughly(seconds)}`) : roughly(seconds);
}

export function retentionFields(/** @type {Keys} */ { record, recordDeleteAfter }) {
  const seconds = secondsOf(recordDeleteAfter);
  const [amount, unit] = inLargestUnit(seconds);
  const units = [...new Set(/** @type {const} */ (['h', 'd', unit]))].map((name) => [name, `${UNIT_NAMES[name]}s`]);
  return [
    checkbox('Record', 'record', record),
    pair(field('Keep recordings for', 'keep', { type: 'number', min: 1, max: 99999, value: amount || 30, required: true }),
      choice('Unit', 'unit', [...units, ['forever', 'for ever']], seconds ? unit : 'forever')),
  ];
}

/**
 * The keys that differ from `keys`, and their effects.
 * @type {(form: FormData, keys: Keys) => Promise<{ changes: Keys, effects: Child, steps: Step[] }>}
 */
export async function retentionChanges(form, keys) {
  const [record, unit, amount] = [form.has('record'), /** @type {keyof UNITS | 'forever'} */ (form.get('unit')), Number(form.get('keep'))];
  const recordDeleteAfter = unit === 'forever' ? '0s' : `${amount}${unit}`;
  const starts = record && !keys.record;
  const startsClips = form.has('clips') && keys.recordPreRoll === '0s';
  const changes = {
    ...(record !== keys.record && { record }),
    // A stated value stays when the default changes.
    ...((starts || startsClips || secondsOf(recordDeleteAfter) !== secondsOf(keys.recordDeleteAfter)) && { recordDeleteAfter }),
  };
  const needsPlayback = (record || startsClips) && Object.keys(changes).length > 0 && await isPlaybackOff();
  const effects = [
    starts && h('p', {}, 'Recording starts.'),
    keys.record && !record && h('p', {}, 'Recording stops. What has been recorded stays until it expires.'),
    needsPlayback && playbackEffect(),
  ];
  return { changes, effects, steps: needsPlayback ? [START_PLAYBACK] : [] };
}

/** Describes the retention of paths that do not exist yet. The node's plan has that of the others. */
export function retentionOfNew(/** @type {string} */ subject, /** @type {Keys} */ { recordDeleteAfter }) {
  if (!recordDeleteAfter) return null;
  const seconds = secondsOf(recordDeleteAfter);
  return h('p', {}, seconds ? `${subject} are deleted after ${keptFor(seconds)}.` : `${subject} are never deleted.`);
}

const INCLUDE = 'Include cameras that have their own retention';

const isOwnRetention = (/** @type {Effect} */ { kind, key }) => kind === 'defaultOverridden' && key === 'recordDeleteAfter';

/**
 * The paths that will not follow the default retention.
 * @type {(step: Step, present: string) => Promise<string[]>}
 */
async function exceptions(step, present) {
  if (step.body && 'recordDeleteAfter' in step.body) return (await dryRun(step)).plan?.find(isOwnRetention)?.paths ?? [];
  /** @type {Keys[]} */
  const paths = (await get('v3/config/paths/list?itemsPerPage=1000')).items;
  return paths.filter(({ recordDeleteAfter }) => recordDeleteAfter !== present).map(({ name }) => name);
}

export async function editRecordingDefaults() {
  const edits = await original('v3/config/path-defaults/get');
  openChange({
    title: 'Defaults for recording',
    verb: 'Save',
    fields: [h('p.soft', {}, 'These settings apply to every path that has none of its own.'), retentionFields(edits.body), checkbox(INCLUDE, 'include', false)],
    edits,
    async plan(form) {
      const { changes, effects, steps } = await retentionChanges(form, edits.body);
      const defaults = { method: 'PATCH', path: 'v3/config/path-defaults/patch', body: changes };
      const { recordDeleteAfter } = { ...edits.body, ...changes };
      const others = await exceptions(defaults, recordDeleteAfter);
      const includes = form.has('include') && others.length > 0;
      const patch = Object.fromEntries(others.map((name) => [name, { recordDeleteAfter }]));
      const batch = { method: 'POST', path: 'v3/config/paths/batch', body: { patch } };
      return {
        steps: [...(Object.keys(changes).length ? [defaults] : []), ...(includes ? [batch] : []), ...steps],
        effects: [
          effects,
          retentionOfNew('By default, recordings', changes),
          !includes && others.length > 0 && h('p', {}, `For all cameras, go back and choose “${INCLUDE}”.`),
        ],
        // A plan lists 1,000 paths at most.
        undoes: (effect) => includes && others.length < 1000 && isOwnRetention(effect),
        done: () => 'Saved.',
      };
    },
  });
}

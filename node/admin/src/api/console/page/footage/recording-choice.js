// @ts-check
// The choice of when to record, for how long, and what a full disk does: for one camera, and for the defaults.

/** @import { Child, Effect, Keys, Plan, RecordingStatus } from '../types.js' */
import { get, getTagged } from '../shell/api.js';
import { dryRun, openChange, original } from '../shell/change.js';
import { h } from '../shell/dom.js';
import { checkbox, choice, field, pair, radios } from '../shell/fields.js';
import { bitrate } from '../shell/format.js';
import { batchStep } from '../cameras/path-form.js';
import { START_PLAYBACK, isPlaybackOff, playbackEffect } from './playback.js';
import { UNITS, UNIT_NAMES, inLargestUnit, keptFor, roughly, secondsOf } from './retention.js';

const DEFAULTS = 'v3/config/path-defaults';

const MODES = [['always', 'Always'], ['events', 'On events'], ['never', 'Never']];

const MODE_EFFECTS = new Map([
  ['always', 'Recording runs all the time.'], ['events', 'Only events are recorded.'], ['never', 'Recording stops. Footage stays until it expires.'],
]);

const WHEN_FULL = [['deleteOldest', 'Delete the oldest footage'], ['stop', 'Stop recording']];

/** What a clip shows before its event. */
const PRE_ROLL = '5s';

/** The retention that is proposed if the defaults state none, and the bits per second of a camera if none is recorded. */
const [USUAL_RETENTION, USUAL_BITRATE] = ['14d', 4e6];

/** @type {(keys: Keys) => string} */
export const modeOf = ({ record, recordPreRoll }) => (record ? 'always' : recordPreRoll === '0s' ? 'never' : 'events');

export class RecordingChoice {
  /**
   * @param {Keys} keys those of a camera or of the defaults
   * @param {{ defaults: Keys, stated: Keys, status: RecordingStatus, freeBytes: number | null }} server `stated` are the defaults that somebody has set
   */
  constructor(keys, { defaults, stated, status, freeBytes }) {
    this.keys = keys;
    this.defaults = defaults;
    this.stated = stated;
    this.status = status;
    this.freeBytes = freeBytes;
    const hasFootage = status.missingNodes.length > 0 || status.paths.some(({ oldest }) => oldest) || status.disks.some(({ recordedBytes }) => recordedBytes);
    /** Whether the form may choose for its user, because that can cost no footage. */
    this.isUndecided = !stated.recordWhenFull && !hasFootage;
  }

  static async load(/** @type {Keys} */ keys) {
    const [{ body: defaults, tag }, status, space] = await Promise.all([
      getTagged(`${DEFAULTS}/get`), get('v3/recordings/status'), get('v3/recordings/space/camera').catch(() => null)]);
    // If it is not known what somebody has set, everything counts as set.
    const says = await get(`cluster/config/revisions/${tag.match(/\d+/)}`).then((revision) => revision.says, () => null);
    const stated = Object.fromEntries(Object.entries(defaults).filter(([key]) => !says || `pathDefaults.${key}` in says));
    return new RecordingChoice(keys, { defaults, stated, status, freeBytes: space && Math.max(space.freeBytes - space.minFreeBytes, 0) });
  }

  /** @type {(subject: 'new' | 'camera' | 'defaults') => Child} */
  fields(subject) {
    const { keys, stated, defaults } = this;
    const isAdded = subject === 'new' || (subject === 'camera' && modeOf(keys) === 'never');
    // The defaults show what a new camera gets.
    const isUsual = (isAdded || subject === 'defaults') && !stated.recordDeleteAfter && keys.recordDeleteAfter === defaults.recordDeleteAfter && secondsOf(keys.recordDeleteAfter) > 0;
    const seconds = secondsOf(isUsual ? USUAL_RETENTION : keys.recordDeleteAfter);
    const [amount, unit] = inLargestUnit(seconds);
    const units = [...new Set(/** @type {const} */ (['h', 'd', unit]))].map((name) => [name, `${UNIT_NAMES[name]}s`]);
    const mode = subject !== 'camera' && modeOf(keys) === 'never' && stated.record !== false ? 'always' : modeOf(keys);
    const asks = subject === 'defaults' || (isAdded && defaults.recordWhenFull === 'stop' && !this.isUndecided);
    const present = subject === 'defaults' ? defaults.recordWhenFull : stated.recordWhenFull;
    return h('div.stack.recording-choice', {},
      radios('Record', 'recording', MODES, mode),
      h(subject === 'defaults' ? 'div.stack' : 'div.stack.if-recorded', {},
        pair(field('Keep footage for', 'keep', { type: 'number', min: 1, max: 99999, value: amount || 30, required: true }),
          choice('Unit', 'unit', [...units, ['forever', 'for ever']], seconds ? unit : 'forever')),
        h('p.soft', {}, this.#allowance(isAdded), !asks && isAdded && ' When it is full, the oldest footage of any camera is deleted.',
          !asks && isAdded && defaults.recordWhenFull === 'stop' && ' That becomes the default, which you can change under Recordings.'),
        asks && radios('When the disk is full, for all cameras', 'whenFull', WHEN_FULL, this.isUndecided ? 'deleteOldest' : present)));
  }

  /** What the fullest disk holds, perhaps with one more camera. */
  #allowance(/** @type {boolean} */ isAdded) {
    const { disks, paths } = this.status;
    const recorded = paths.filter(({ state }) => state === 'recording').length;
    const measured = disks.reduce((sum, { bytesPerDay }) => sum + bytesPerDay, 0) / UNITS.d;
    const rate = measured && recorded ? measured / recorded : USUAL_BITRATE / 8;
    const added = isAdded || !measured ? rate : 0;
    const times = disks.map((disk) => Math.max(disk.recordedBytes + disk.freeBytes - disk.minFreeBytes, 0) / (disk.bytesPerDay / UNITS.d + added));
    const seconds = disks.length ? Math.min(...times.filter((time) => !Number.isNaN(time))) : (this.freeBytes ?? NaN) / rate;
    if (Number.isNaN(seconds)) return 'The size of the disk is not known.';
    return `The disk has room for ${roughly(seconds)}${added ? `, if a camera sends ${bitrate(rate * 8)}` : ''}.`;
  }

  /**
   * The keys that differ, those of the defaults that a camera changes, and their effects.
   * @type {(form: FormData, subject: 'new' | 'camera' | 'defaults', isOnDemand?: boolean) =>
   *   Promise<{ changes: Keys, pathDefaults: Keys | null } & Required<Pick<Plan, 'effects' | 'followUp' | 'hides'>>>}
   */
  async changes(form, subject, isOnDemand = false) {
    const { keys, defaults, stated } = this;
    const [mode, before] = [String(form.get('recording')), modeOf(keys)];
    const recordDeleteAfter = form.get('unit') === 'forever' ? '0s' : `${form.get('keep')}${form.get('unit')}`;
    const starts = mode !== 'never' && (before === 'never' || subject === 'new');
    const isKept = mode !== 'never' || subject === 'defaults';
    const recordPreRoll = mode === 'never' ? '0s' : mode === 'events' && keys.recordPreRoll === '0s' ? PRE_ROLL : keys.recordPreRoll;
    const recordWhenFull = form.get('whenFull') ?? (starts && this.isUndecided ? 'deleteOldest' : defaults.recordWhenFull);
    const setsWhenFull = isKept && recordWhenFull !== defaults.recordWhenFull;
    const statesMode = mode !== before || subject === 'new' || (subject === 'defaults' && !('record' in stated));
    const changes = {
      // A stated value stays when the default changes.
      ...(statesMode && { record: mode === 'always' }),
      ...((recordPreRoll !== keys.recordPreRoll || (mode === 'never' && subject === 'new')) && { recordPreRoll }),
      ...(isKept && (starts || secondsOf(recordDeleteAfter) !== secondsOf(keys.recordDeleteAfter)) && { recordDeleteAfter }),
      ...(setsWhenFull && subject === 'defaults' && { recordWhenFull }),
    };
    const needsPlayback = starts && await isPlaybackOff();
    const pathDefaults = setsWhenFull && subject !== 'defaults' ? { recordWhenFull } : null;
    const seconds = secondsOf(recordDeleteAfter);
    const effects = [
      (subject === 'new' ? starts : statesMode) && !(isOnDemand && mode === 'always') && h('p', {}, MODE_EFFECTS.get(mode)),
      'recordDeleteAfter' in changes && h('p', {}, `${subject === 'defaults' ? 'By default, footage' : 'Footage'} is kept for ${keptFor(seconds)}.`),
      setsWhenFull && h('p', {}, `When the disk is full, ${recordWhenFull === 'stop' ? 'recording stops' : 'the oldest footage of any camera is deleted'}.`),
      needsPlayback && playbackEffect(),
    ];
    return { changes, pathDefaults, effects, followUp: needsPlayback && START_PLAYBACK, hides: ({ kind }) => kind === 'retentionChanged' };
  }
}

const INCLUDE = 'Include cameras that have their own retention';

const SCOPE = 'These settings apply to every camera that has none of its own.';
const UNSAVED_SCOPE = 'This is what a new camera gets. Once you save it, it also applies to every other camera that has no settings of its own.';

const isOwnRetention = (/** @type {Effect} */ { kind, key }) => kind === 'defaultOverridden' && key === 'recordDeleteAfter';

/** The paths that have their own retention. A plan names them for any change of the default. */
async function exceptions() {
  const { plan } = await dryRun({ method: 'PATCH', path: `${DEFAULTS}/patch`, body: { recordDeleteAfter: '36524d1s' } });
  return plan?.find(isOwnRetention)?.paths ?? [];
}

export async function editRecordingDefaults() {
  const edits = await original(`${DEFAULTS}/get`);
  const recording = await RecordingChoice.load(edits.body);
  openChange({
    title: 'Defaults for recording',
    verb: 'Save',
    fields: [h('p.soft', {}, 'record' in recording.stated ? SCOPE : UNSAVED_SCOPE), recording.fields('defaults'), checkbox(INCLUDE, 'include', false)],
    edits,
    async plan(form) {
      const { changes, effects, followUp, hides } = await recording.changes(form, 'defaults');
      const others = await exceptions();
      const includes = form.has('include') && others.length > 0;
      const recordDeleteAfter = changes.recordDeleteAfter ?? edits.body.recordDeleteAfter;
      // Without a value of their own, they follow the next change too.
      const patch = Object.fromEntries((includes ? others : []).map((name) => [name, { recordDeleteAfter: null }]));
      const seconds = secondsOf(recordDeleteAfter);
      return {
        step: includes || Object.keys(changes).length ? batchStep({ pathDefaults: changes, patch }) : null,
        followUp,
        effects: [
          effects,
          includes && h('p', {}, `Cameras that had their own retention follow the default${seconds ? ` of ${keptFor(seconds)}` : ', and keep their footage for ever'}.`),
          !includes && others.length > 0 && 'recordDeleteAfter' in changes && h('p', {}, `For all cameras, go back and choose “${INCLUDE}”.`),
        ],
        hides,
        done: () => 'Saved.',
      };
    },
  });
}

// @ts-check
// The forms that add a camera, in three steps, and change its settings.

/** @import { Keys, Plan } from '../types.js' */
/** @import { Trial } from './camera-trial.js' */
import { get } from '../shell/api.js';
import { trialResult, trySource, unplayableVideo, unplayableWarning } from './camera-trial.js';
import { invalid, openChange } from '../shell/change.js';
import { cameraSearch, channelPaths, nodeChoice } from './discovery.js';
import { alert, h } from '../shell/dom.js';
import { VERBATIM, checkbox, field, pair, textOf } from '../shell/fields.js';
import { sentence } from '../shell/format.js';
import { PATH_FIELD, batchStep, entryOf, moveLogin, ownEntryWarning, pathStep, sourceOf, splitSource, titleField, titleWarning } from './path-form.js';
import { simplified, unusedPath } from './path-name.js';
import { RecordingChoice } from '../footage/recording-choice.js';
import { href } from '../shell/route.js';
import { subStreamChanges, subStreamField, subStreamOf } from './sub-stream.js';
import { titleOf } from '../shell/titles.js';

/** What changes with each key, if it is turned on, and if it is turned off. */
const KEY_EFFECTS = {
  sourceOnDemand: ['It is connected only while somebody watches.', 'It stays connected.'],
  disabled: ['It is disconnected, and refuses viewers. Its settings and footage stay.', 'It is in use again.'],
  readerAudio: ['Its audio is neither played nor recorded.', 'Its audio is played and recorded.'],
  transcode: ['Its live video is converted for browsers that need it.', 'Its video is no longer converted.'],
};

const conversionField = (/** @type {boolean} */ isOn) => checkbox('Convert its live video to H.264 when needed, which takes ffmpeg and CPU time', 'convert', isOn);

/** What both forms know about a camera. */
class CameraForm {
  /** The last trial, and what it has tried. @type {[string, Trial] | null} */
  #tried = null;

  /**
   * @param {string} name empty for a new camera
   * @param {Keys} keys
   * @param {Keys | null} sub
   * @param {RecordingChoice} recording
   */
  constructor(name, keys, sub, recording) {
    this.name = name;
    this.keys = keys;
    this.sub = sub;
    this.recording = recording;
    this.converts = keys.transcode.length === 1 && JSON.stringify(keys.transcode).includes('h264') && !keys.transcode[0].height;
  }

  /** @type {(name: string, keys: Keys) => Promise<CameraForm>} */
  static async load(name, keys) {
    return new CameraForm(name, keys, ...await Promise.all([subStreamOf(keys), RecordingChoice.load(keys)]));
  }

  addressFields() {
    const { address, user, password } = splitSource(this.keys.source);
    return [
      field('Address', 'address', { ...VERBATIM, value: address, inputmode: 'url', placeholder: '192.168.1.20', onchange: moveLogin },
        'That of an ONVIF camera, or a URL: RTSP, RTMP, SRT, HLS or M-JPEG. Leave it empty if the camera or encoder sends its stream here.'),
      pair(field('User', 'user', { ...VERBATIM, value: user }),
        field('Password', 'password', { type: 'password', autocomplete: 'new-password', placeholder: password && 'Unchanged' })),
    ];
  }

  async moreFields() {
    const { keys, name } = this;
    return [
      await nodeChoice(keys.sourceNodes),
      !name && field('Path', 'name', { ...PATH_FIELD, placeholder: 'Made from the name' }, 'It is part of its URLs. A folder, as in shop/door, makes a group on the wall.'),
      subStreamField(keys, this.sub),
      !name && checkbox('Add all channels of an ONVIF recorder', 'allChannels', true),
      checkbox('No audio, live or recorded', 'noAudio', keys.readerAudio === 'none' && keys.recordAudio === 'none'),
      checkbox('Connect only while somebody watches', 'sourceOnDemand', keys.sourceOnDemand),
      name && checkbox('Disabled', 'disabled', keys.disabled),
    ];
  }

  /** The keys that the form changes, apart from those of recording. */
  changedKeys(/** @type {FormData} */ form) {
    const { keys } = this;
    const source = sourceOf(form, keys.source);
    const isSilent = form.has('noAudio');
    const wanted = {
      title: textOf(form, 'title'),
      source,
      sourceOnDemand: source.includes('://') && form.has('sourceOnDemand'),
      sourceNodes: form.has('node') ? textOf(form, 'node').split(',').filter(Boolean) : keys.sourceNodes,
      disabled: form.has('disabled'),
      ...(isSilent !== (keys.readerAudio === 'none' && keys.recordAudio === 'none')
        && { readerAudio: isSilent ? 'none' : 'automatic', recordAudio: isSilent ? 'none' : 'original' }),
      ...(form.has('convert') !== this.converts && { transcode: this.converts ? [] : ['h264'] }),
    };
    return /** @type {Keys} */ (Object.fromEntries(Object.entries(wanted).filter(([key, value]) => String(value) !== String(keys[key]))));
  }

  /**
   * Tries the source if it is new. With `reuses`, the result of the last trial may do.
   * @type {(path: string, changed: Keys, progress: (text: string) => void, reuses?: boolean) => Promise<Trial | null>}
   */
  async trial(path, changed, progress, reuses = false) {
    const { source, sourceNodes } = { ...this.keys, ...changed };
    if (!source.includes('://') || !('source' in changed || 'sourceNodes' in changed)) return null;
    const subject = JSON.stringify([source, sourceNodes]);
    if (reuses && this.#tried?.[0] === subject) return this.#tried[1];
    progress('Trying the camera…');
    this.#tried = [subject, await trySource(path, source, sourceNodes)];
    return this.#tried[1];
  }

  /**
   * What both forms plan: the keys, a batch for the sub stream and the defaults, and the rest of a plan.
   * @type {(form: FormData, path: string) => Promise<{ body: Keys, batch?: Keys, hasSubStream: boolean, source: string } & Required<Pick<Plan, 'followUp' | 'effects' | 'hides' | 'titles'>>>}
   */
  async plan(form, path) {
    const { keys, sub, name } = this;
    const changed = this.changedKeys(form);
    const { source, sourceNodes, sourceOnDemand, title } = { ...keys, ...changed };
    const { changes, pathDefaults, ...recording } = await this.recording.changes(form, name ? 'camera' : 'new', sourceOnDemand);
    const small = await subStreamChanges(form, path, keys, changed, sub);
    const subTrial = small.source ? await trySource(path, small.source, sourceNodes) : null;
    const mode = form.get('recording');
    const isOn = (/** @type {unknown} */ value) => [true, 'none', 'h264'].map(String).includes(String(value));
    const effects = [
      name && 'title' in changed && h('p', {}, `Its name becomes “${title || path}”.`),
      await titleWarning(changed.title, path),
      name && 'source' in changed && h('p', {}, source.includes('://') ? 'It reconnects with this address and login.' : 'It now has to send its stream here.'),
      name && 'sourceNodes' in changed && h('p', {}, `It is reached from ${sourceNodes.join(', ') || 'any core node'}.`),
      Object.entries(KEY_EFFECTS).map(([key, [on, off]]) => key in changed && h('p', {}, isOn(changed[key]) ? on : off)),
      small.keys && h('p', {}, sub ? 'Its sub stream is removed.' : 'The wall plays its sub stream.'),
      sub && small.source && h('p', {}, `Its sub stream comes from ${splitSource(small.source).address}, with the same login.`),
      sub && !small.keys && changed.source === 'publisher' && alert('warning', `Its sub stream still comes from ${splitSource(sub.source).address}.`),
      subTrial?.tracks.length === 0 && alert('error', h('strong', {}, 'The sub stream cannot be read. '), sentence(subTrial.error || '')),
      mode === 'events' && 'recordPreRoll' in changes && !source.startsWith('onvif')
        && alert('warning', 'Only an ONVIF camera reports events. This one is recorded only when the API starts a clip.'),
      mode !== 'never' && sourceOnDemand && alert('warning', 'It is recorded only while somebody watches.'),
      recording.effects,
    ];
    const titles = new Map([path, ...Object.keys({ ...small.batch?.add, ...small.batch?.patch })].map((one) => [one, title || path]));
    const batch = pathDefaults ? { ...small.batch, pathDefaults } : small.batch;
    return { ...recording, body: { ...changed, ...changes, ...small.keys }, batch, hasSubStream: Boolean(small.batch), source, effects, titles };
  }
}

export async function addCamera() {
  const camera = await CameraForm.load('', await get('v3/config/path-defaults/get'));
  const picture = h('div.stack');
  /** @type {Trial | null} */
  let seen = null;
  const showPicture = async (/** @type {FormData} */ form, /** @type {(text: string) => void} */ progress) => {
    const changed = camera.changedKeys(form);
    const trial = await camera.trial(textOf(form, 'name') || await unusedPath('camera'), changed, progress);
    const video = trial && unplayableVideo(trial.tracks);
    seen = trial;
    picture.replaceChildren(h('div.stack', {}, trial && [
      trialResult(trial, changed.source),
      form.has('allChannels') && channelPaths('', changed, trial.channels) && h('p', {}, `It has ${trial.channels?.length} channels, which are all added.`),
      unplayableWarning(trial.tracks),
      video && !video.playsLive && !camera.keys.transcode.length && conversionField(false),
    ]));
    return trial !== null;
  };
  // Defaults that convert are kept.
  camera.converts = false;
  openChange({
    title: 'Add a camera',
    verb: 'Add',
    pages: [
      { title: 'Step 1 of 3: its address', fields: [camera.addressFields(), cameraSearch()] },
      { title: 'Step 2 of 3: its picture', fields: picture, enter: showPicture, hidesMore: true },
      { title: 'Step 3 of 3: its name and recording', fields: [titleField(''), camera.recording.fields('new')] },
    ],
    more: await camera.moreFields(),
    edits: null,
    async plan(form, progress) {
      const title = textOf(form, 'title');
      const path = textOf(form, 'name') || (title && await unusedPath(simplified(title)));
      if (!path) throw invalid('Enter a name');
      if (await entryOf(path)) throw invalid(`There is a path named ${path} already`);
      const { body, batch, hasSubStream, source, effects, ...rest } = await camera.plan(form, path);
      const trial = await camera.trial(path, body, progress, true);
      // A sub stream's address belongs to one channel.
      const channels = form.has('allChannels') && !hasSubStream ? channelPaths(path, body, trial?.channels) : null;
      return {
        ...rest,
        step: channels ? batchStep({ ...batch, add: channels }) : pathStep('add', path, body, batch),
        effects: [
          trial && trial !== seen && trialResult(trial, source),
          !trial && alert('notice', 'It has to send its stream to the path ', h('code', {}, path), '. Its page gives you the URL and a stream key.'),
          effects,
        ],
        done() {
          location.hash = channels ? href('paths') : href('path', { path });
          return `Added ${title || path}${trial?.tracks.length === 0 ? ', but it cannot be read yet. Its page says why' : ''}.`;
        },
      };
    },
  });
}

/** `tracks` are the codecs that it sends now. @type {(name: string, tracks: string[]) => Promise<void>} */
export async function editCamera(name, tracks) {
  const edits = await entryOf(name);
  const camera = await CameraForm.load(name, edits?.body ?? await get('v3/config/path-defaults/get'));
  const needsConversion = unplayableVideo(tracks)?.playsLive === false && !camera.keys.transcode.length;
  openChange({
    title: `Settings of ${titleOf(name)}`,
    verb: 'Save',
    fields: [titleField(camera.keys.title, name), camera.addressFields(), camera.recording.fields('camera'), needsConversion && conversionField(false)],
    more: [await camera.moreFields(), camera.converts && conversionField(true)],
    edits,
    async plan(form, progress) {
      const { body, batch, source, effects, ...rest } = await camera.plan(form, name);
      if (!Object.keys(body).length && !batch) throw invalid('Nothing has been changed');
      const trial = await camera.trial(name, body, progress);
      return {
        ...rest,
        step: pathStep(edits ? 'patch' : 'add', name, body, batch),
        verb: trial?.tracks.length === 0 ? 'Save anyway' : '',
        effects: [
          trial && trialResult(trial, source),
          effects,
          !edits && ownEntryWarning(name),
          (trial || body.record || body.recordPreRoll) && form.get('recording') !== 'never' && unplayableWarning(trial?.tracks ?? tracks),
        ],
        done: () => 'Saved.',
      };
    },
  });
}

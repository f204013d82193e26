// @ts-check
// The forms that add, change, rename and remove a camera.

/** @import { Child, InternalUser, Keys, Step } from './types.js' */
import { ApiError, get, inUrl, post } from './api.js';
import { invalid, openChange, original } from './change.js';
import { cameraSearch, channelPaths, nodeChoice } from './discovery.js';
import { alert, h } from './dom.js';
import { VERBATIM, checkbox, field, pair, textOf } from './fields.js';
import { sentence } from './format.js';
import { unusedPath } from './path-name.js';
import { unplayableWarning } from './playback.js';
import { retentionChanges, retentionFields, retentionOfNew } from './retention.js';
import { href } from './route.js';
import { codecName } from './shared.js';
import { subStreamChanges, subStreamField, subStreamOf } from './sub-stream.js';

export const REDACTED = '<redacted>';

const BATCH = 'v3/config/paths/batch';

/** What a clip shows before its event. */
const PRE_ROLL = '5s';

const NAME = {
  ...VERBATIM, required: true, maxlength: 200, pattern: '[\\w.\\-]+(/[\\w.\\-]+)*', title: 'Letters from a to z, digits, _ . and -, with / between folders',
};

/** @type {(verb: string, name: string) => string} */
const route = (verb, name) => `v3/config/paths/${verb}/${inUrl(name)}`;

/** Loads a path's entry. Returns null if it has none of its own. */
export async function entryOf(/** @type {string} */ name) {
  return original(route('get', name)).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  });
}

/** Splits a source into its address and its login. A password may contain `@` and `/`, so the last `@` before a host ends it. */
export function splitSource(/** @type {string} */ source) {
  const [, scheme, user, password = '', rest] = source.match(/^([\w+]+:\/\/)([^:/@]*)(?::(?!\d+\/)(.*))?@([^@]*)$/) || [];
  if (!scheme) return { address: source === 'publisher' ? '' : source, user: '', password: '' };
  const decoded = (/** @type {string} */ text) => {
    try {
      return decodeURIComponent(text);
    } catch {
      return text;
    }
  };
  return { address: scheme + rest, user: decoded(user), password: decoded(password) };
}

/** @type {(form: FormData, before: string) => string} */
function sourceOf(form, before) {
  const [old, typed] = [splitSource(before), splitSource(textOf(form, 'address'))];
  const user = typed.user || textOf(form, 'user');
  const password = typed.password || String(form.get('password'));
  if (typed.address === old.address && user === old.user && !password) return before;
  if (!typed.address) return 'publisher';
  if (/^[\w.:[\]-]+$/.test(typed.address)) typed.address = `onvif://${typed.address}`;
  if (!typed.address.includes('://')) throw invalid(`The address needs its protocol, as in rtsp://${typed.address}`);
  // The stored password must not go to an address that it was not meant for.
  if (user && !password && old.password === REDACTED) throw invalid('Enter the password again, because the address or the user has changed');
  return withLogin(typed.address, user, password);
}

/** @type {(address: string, user: string, password: string) => string} */
export function withLogin(address, user, password) {
  const login = user || password ? `${encodeURIComponent(user)}:${encodeURIComponent(password)}@` : '';
  return address.replace('://', () => `://${login}`);
}

/** Without a name, it adds a camera. `tracks` are the codecs that it sends now. */
export async function editCamera(name = '', tracks = /** @type {string[]} */ ([])) {
  const edits = name ? await entryOf(name) : null;
  /** @type {Keys} */
  const keys = edits?.body ?? await get('v3/config/path-defaults/get');
  const { address, user, password } = splitSource(keys.source);
  const sub = await subStreamOf(keys);
  const hasClips = keys.recordPreRoll !== '0s';
  const fields = [
    await nodeChoice(keys.sourceNodes),
    !name && cameraSearch(),
    field('Name', 'title', { value: keys.title, maxlength: 100, autocomplete: 'off', placeholder: name || 'Front door' }),
    !name && field('Path', 'name', { ...NAME, required: false, placeholder: 'Made from the name' },
      'It is part of its URLs. A folder, as in shop/door, makes a group on the wall.'),
    field('Address', 'address', { ...VERBATIM, value: address, inputmode: 'url', placeholder: '192.168.1.20' },
      'That of an ONVIF camera, or a URL: RTSP, RTMP, SRT, HLS or M-JPEG. Leave it empty if the camera or encoder sends its stream here.'),
    pair(field('User', 'user', { ...VERBATIM, value: user }),
      field('Password', 'password', { type: 'password', autocomplete: 'new-password', placeholder: password && 'Unchanged' })),
    subStreamField(keys, sub),
    !name && checkbox('Add all channels of an ONVIF recorder', 'allChannels', true),
    checkbox('Connect only while somebody watches', 'sourceOnDemand', keys.sourceOnDemand),
    checkbox('Record clips when an ONVIF camera detects something', 'clips', hasClips),
    retentionFields(keys),
  ];
  openChange({
    title: name ? `Settings of ${keys.title || name}` : 'Add a camera',
    verb: name ? 'Save' : 'Add',
    fields,
    edits,
    async plan(form, progress) {
      const title = textOf(form, 'title');
      const path = name || textOf(form, 'name') || (title && await unusedPath(title));
      if (!path) throw invalid('Enter a name');
      if (!name && await entryOf(path)) throw invalid(`There is a path named ${path} already`);
      const source = sourceOf(form, keys.source);
      const isPulled = source.includes('://');
      const recording = await retentionChanges(form, keys);
      const sourceNodes = form.has('node') ? textOf(form, 'node').split(',').filter(Boolean) : keys.sourceNodes;
      const recordPreRoll = form.has('clips') === hasClips ? keys.recordPreRoll : hasClips ? '0s' : PRE_ROLL;
      const wanted = { title, source, sourceOnDemand: isPulled && form.has('sourceOnDemand'), sourceNodes, recordPreRoll };
      const sourceKeys = Object.entries(wanted).filter(([key, value]) => String(value) !== String(keys[key]));
      const body = { ...Object.fromEntries(sourceKeys), ...recording.changes };
      const small = await subStreamChanges(form, path, keys, body, sub);
      if (name && !Object.keys(body).length && !small.batch) throw invalid('Nothing has been changed');
      const isTried = isPulled && ('source' in body || 'sourceNodes' in body);
      if (isTried) progress('Trying the camera…');
      const trial = isTried ? await post(route('try', path), { source, sourceNodes }) : null;
      const subTrial = small.source && await post(route('try', path), { source: small.source, sourceNodes });
      const mayBeWebPage = trial?.tracks.length === 0 && /^https?:/.test(source) && !source.includes('.m3u8');
      // A sub stream's address belongs to one channel.
      const channels = form.has('allChannels') && !small.source ? channelPaths(path, body, trial?.channels) : null;
      /** @type {Step} */
      const step = channels
        ? { method: 'POST', path: 'v3/config/paths/batch', body: { add: channels } }
        : pathStep(edits ? 'patch' : 'add', path, { ...body, ...small.keys }, small.batch);
      return {
        steps: [step, ...recording.steps],
        verb: trial?.tracks.length === 0 ? `${name ? 'Save' : 'Add'} anyway` : '',
        hidesKeys: !name,
        effects: [
          trial && trialResult(trial),
          mayBeWebPage && h('p', {}, 'This may be the camera’s web page. Enter only its host, such as 192.168.1.20, to use ONVIF, or else its RTSP address.'),
          subTrial?.tracks?.length === 0 && alert('error', h('strong', {}, 'The sub stream cannot be read. '), sentence(subTrial.error || '')),
          channels && h('p', {}, `It has ${trial.channels.length} channels, which get the paths ${Object.keys(channels).join(', ')}.`),
          !name && !channels && title && h('p', {}, `Its path is ${path}.`),
          !isPulled && !name && h('p', {}, `Publish to it over any protocol, such as rtsp://${location.hostname}:8554/${path} with the default port.`),
          name && !edits && alert('warning', `${name} gets an entry of its own, and no longer takes the settings of a pattern such as all_others.`),
          source.startsWith('onvif') && !name && h('p', {}, 'To move it or talk through it, give a user the permissions PTZ and Talk.'),
          form.has('clips') && !hasClips && !source.startsWith('onvif') && alert('warning', 'Only an ONVIF camera starts clips by itself.'),
          (form.has('record') || form.has('clips')) && form.has('sourceOnDemand') && isPulled && alert('warning', 'It is recorded only while somebody watches.'),
          (form.has('record') || form.has('clips')) && unplayableWarning(trial?.tracks ?? tracks),
          recording.effects,
          !edits && retentionOfNew('Recordings', recording.changes),
        ],
        done() {
          if (!name) location.hash = channels ? href('paths') : href('path', { path });
          return name ? 'Saved.' : `Added ${title || path}.`;
        },
      };
    },
  });
}

/**
 * A camera and its sub stream change in one commit.
 * @type {(verb: 'add' | 'patch', path: string, body: Keys, batch?: Keys) => Step}
 */
function pathStep(verb, path, body, batch) {
  if (batch) return { method: 'POST', path: BATCH, body: { ...batch, [verb]: { ...batch[verb], [path]: body } } };
  return { method: verb === 'add' ? 'POST' : 'PATCH', path: route(verb, path), body };
}

/** @type {(trial: { tracks: string[], image: string | null, error: string | null }) => Child} */
function trialResult({ tracks, image, error }) {
  if (!tracks.length) return alert('error', h('strong', {}, 'The camera cannot be read. '), sentence(error || ''));
  const picture = image && /** @type {HTMLImageElement} */ (h('img.trial', { alt: 'The picture of the camera' }));
  if (picture) {
    picture.src = URL.createObjectURL(new Blob([Uint8Array.from(atob(image), (byte) => byte.charCodeAt(0))], { type: 'image/jpeg' }));
    picture.onload = () => URL.revokeObjectURL(picture.src);
  }
  return [picture, alert(error ? 'warning' : 'ok', h('strong', {}, 'The camera works. '), `It sends ${tracks.map(codecName).join(' and ')}.`, error && ` There is no picture: ${error}.`)];
}

/** The users who have a permission for exactly this path. */
async function usersOf(/** @type {string} */ name) {
  /** @type {InternalUser[]} */
  const users = (await get('v3/config/internal-users/list?itemsPerPage=100000')).items;
  return users.filter(({ permissions }) => permissions.some(({ path }) => path === name));
}

/** @type {(name: string) => Promise<import('./change.js').Original>} */
async function ownEntry(name) {
  const edits = await entryOf(name);
  if (!edits) throw invalid(`${name} has no entry of its own: its publisher has chosen the name`);
  return edits;
}

export async function renameCamera(/** @type {string} */ name) {
  const edits = await ownEntry(name);
  openChange({
    title: `Rename ${name}`,
    verb: 'Rename',
    fields: field('New path', 'name', { ...NAME, value: name }, 'To change only the name that is shown, use Settings.'),
    edits,
    async plan(form) {
      const to = textOf(form, 'name');
      if (to === name) throw invalid('Nothing has been changed');
      return {
        steps: [{ method: 'POST', path: route('rename', name), body: { name: to } }],
        effects: h('p', {}, 'Its URLs change. Viewers and publishers that use the old name stop working.'),
        done() {
          location.replace(href('path', { path: to }));
          return `Renamed ${name} to ${to}.`;
        },
      };
    },
  });
}

export async function removeCamera(/** @type {string} */ name) {
  const [edits, users] = await Promise.all([ownEntry(name), usersOf(name)]);
  const sub = await subStreamOf(edits.body);
  const step = sub ? { method: 'POST', path: BATCH, body: { delete: [name, sub.name] } } : { method: 'DELETE', path: route('delete', name) };
  const effects = [
    h('p', {}, 'Its viewers are disconnected, and its settings are removed. Any footage stays under Recordings until it expires.'),
    sub && h('p', {}, `Its sub stream ${sub.name} is removed too.`),
    users.length > 0 && h('p', {}, `These users keep their permissions for the name: ${users.map(({ user }) => user).join(', ')}.`),
  ];
  const done = () => {
    location.hash = href('paths');
    return `Removed ${name}.`;
  };
  const plan = async () => ({ steps: [step], effects, done });
  openChange({ title: `Remove ${name}?`, verb: 'Remove', fields: null, edits, plan });
}

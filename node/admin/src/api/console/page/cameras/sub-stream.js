// @ts-check
// The camera form's field for a sub stream. That is a path of its own, pulled on demand, which the camera names as its rendition.

/** @import { Child, Keys } from '../types.js' */
import { invalid } from '../shell/change.js';
import { VERBATIM, field, textOf } from '../shell/fields.js';
import { REDACTED, entryOf, splitSource, withLogin } from './path-form.js';
import { unusedPath } from './path-name.js';

/** The keys in which a sub stream follows its camera. */
const FOLLOWED = ['sourceNodes', 'disabled', 'readerAudio'];

const hostOf = (/** @type {string} */ address) => address.match(/:\/\/([^/?]*)/)?.[1] ?? '';

/** Loads the entry of a camera's sub stream, if its `renditions` are one pulled path. */
export async function subStreamOf(/** @type {Keys} */ { renditions }) {
  const name = renditions.length === 1 && (renditions[0].path ?? renditions[0]);
  const entry = typeof name === 'string' && name && await entryOf(name);
  return entry && entry.body.sourceOnDemand && !entry.body.record ? /** @type {Keys} */ ({ ...entry.body, name }) : null;
}

/**
 * Other renditions are left to the configuration.
 * @type {(keys: Keys, sub: Keys | null) => Child}
 */
export const subStreamField = (keys, sub) => (sub || !keys.renditions.length) && field('Sub stream', 'sub',
  { ...VERBATIM, value: sub ? splitSource(sub.source).address : '', inputmode: 'url', placeholder: 'Optional' },
  'The URL of the camera’s smaller stream, for the wall. It gets the same login. An ONVIF camera needs none.');

/**
 * Returns the camera's changed keys, the sub stream's part of a batch, and a source to try.
 * @type {(form: FormData, path: string, camera: Keys, changed: Keys, sub: Keys | null) => Promise<{ keys?: Keys, batch?: Keys, source?: string }>}
 */
export async function subStreamChanges(form, path, camera, changed, sub) {
  // A sub stream on the camera's host moves with it.
  const [from, to] = [camera.source, changed.source ?? camera.source].map((source) => hostOf(splitSource(source).address));
  const entered = textOf(form, 'sub');
  const address = sub && from && to && entered === splitSource(sub.source).address && hostOf(entered) === from ? entered.replace(from, () => to) : entered;
  if (!address) return sub ? { keys: { renditions: [] }, batch: { delete: [sub.name] } } : {};
  if (!address.includes('://')) throw invalid(`The sub stream needs its protocol, as in rtsp://${address}`);
  const followed = (/** @type {Keys} */ keys) => Object.fromEntries(Object.entries(keys).filter(([key]) => FOLLOWED.includes(key)));
  if (sub && address === splitSource(sub.source).address && !(changed.source && to)) {
    return Object.keys(followed(changed)).length ? { batch: { patch: { [sub.name]: followed(changed) } } } : {};
  }
  const typed = splitSource(address);
  const { user, password } = typed.user ? typed : splitSource(changed.source ?? camera.source);
  if (password === REDACTED) throw invalid('Enter the password again, because the sub stream’s address has changed');
  const source = withLogin(typed.address, user, password);
  if (sub) return { source, batch: { patch: { [sub.name]: { source, ...followed(changed) } } } };
  const name = await unusedPath(`${path}-sub`);
  const entry = { source, ...followed({ ...camera, ...changed }), sourceOnDemand: true, record: false, recordPreRoll: '0s' };
  return { source, keys: { renditions: [{ name: 'sub', path: name }] }, batch: { add: { [name]: entry } } };
}

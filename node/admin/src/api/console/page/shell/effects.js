// @ts-check
// Says in an owner's words what the node says with keys and commands, which are meant for scripts and logs.

/** @import { Effect } from '../types.js' */
import { describe } from '../people/users.js';
import { count } from './format.js';

/** The most cameras that a sentence names. */
const NAMES_MAX = 10;

/** The keys that forms set, by what they are called there. */
const KEY_NAMES = new Map([
  ['recordDeleteAfter', 'the retention'],
  ['recordUploadDeleteAfter', 'the retention of the second storage'],
  ['recordMinFree', 'the reserve of the disk'],
  ['recordPreRoll', 'the time before an event'],
  ['record', 'the choice of when to record'],
  ['source', 'the address'],
  ['dest', 'the destination'],
  ['forward', 'the list of forwards'],
  ['title', 'the name'],
]);

export const FULL_DISK_ADVICE =
  'Shorten the retention, or end protections that you no longer need. The defaults say what a full disk does.';

/** Replaces the keys that have a name in the forms. */
export function withoutKeys(/** @type {string} */ text) {
  return text.replace(/(?:the new )?`(\w+)`/g, (whole, key) => KEY_NAMES.get(key) ?? whole);
}

/** @type {(paths: string[], title: (path: string) => string) => string} */
function named(paths, title) {
  // A camera and its sub stream may have the same title.
  const titles = new Set(paths.slice(0, NAMES_MAX).map((path) => `“${title(path)}”`));
  const rest = paths.length > NAMES_MAX ? ` and ${count(paths.length - NAMES_MAX, 'other')}` : '';
  return [...titles].join(', ') + rest;
}

/** @type {(effect: Effect, verb: string) => string | null} */
function accessText({ user, actions = [], path = '', ips }, verb) {
  // A role has no user, and neither has a hashed name.
  if (!user) return null;
  const who = user === 'any' ? 'Everybody, without a login,' : `The user ${user}`;
  return `${who} ${verb} ${describe(actions.map((action) => ({ action, path })))}${ips ? ', from some addresses' : ''}`;
}

/**
 * Returns null where the node's own sentence will do.
 * @type {(effect: Effect, title: (path: string) => string) => string | null}
 */
export function effectText(effect, title) {
  const { kind, key = '', paths = [] } = effect;
  const cameras = named(paths, title);
  const setting = KEY_NAMES.get(key) ?? 'this setting';
  switch (kind) {
    case 'pathRemoved':
      return `This removes ${cameras}`;
    case 'accessGained':
      return accessText(effect, 'may then');
    case 'accessLost':
      return accessText(effect, 'may no longer');
    case 'footageExpires':
      if (key === 'recordMinFree') return `The oldest footage of ${cameras} is deleted at once, to make room`;
      return `Footage of ${cameras} is older than ${setting} allows, and will be deleted`;
    case 'footageHeld':
      return `Older footage of ${cameras} is not deleted: it keeps its earlier retention, unless you delete it under Recordings`;
    case 'defaultOverridden':
      return `For ${setting}, the default does not apply to cameras with a setting of their own: ${cameras}`;
    case 'recordingWillStop':
      return `The disk will fill up with footage that may not be deleted, and recording then stops. ${FULL_DISK_ADVICE}`;
    case 'retentionShort':
      return `Little footage of ${cameras} will be kept, because other footage may not be deleted. ${FULL_DISK_ADVICE}`;
    case 'footageOpened':
      return `Everybody can then play the recordings of ${cameras} without a login. To prevent that, disable the camera instead`;
    default:
      return null;
  }
}

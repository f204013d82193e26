// @ts-check
// What the forms of a camera share, and those that rename and remove it. Its sub stream goes with it in the same commit.

/** @import { Child, Keys, Step, Viewer } from '../types.js' */
import { ApiError, get, inUrl } from '../shell/api.js';
import { invalid, openChange, original } from '../shell/change.js';
import { alert, h } from '../shell/dom.js';
import { VERBATIM, field, textOf } from '../shell/fields.js';
import { unusedPath } from './path-name.js';
import { href, toQuery } from '../shell/route.js';
import { decoded } from '../shared.js';
import { subStreamOf } from './sub-stream.js';
import { titleOf } from '../shell/titles.js';
import { allUsers } from '../people/users.js';

export const REDACTED = '<redacted>';

export const PATH_FIELD = { ...VERBATIM, maxlength: 200, pattern: '[\\w.\\-]+(/[\\w.\\-]+)*', title: 'Letters from a to z, digits, _ . and -, with / between folders' };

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
  return { address: scheme + rest, user: decoded(user), password: decoded(password) };
}

/** @type {(form: FormData, before: string) => string} */
export function sourceOf(form, before) {
  const [old, typed] = [splitSource(before), splitSource(textOf(form, 'address'))];
  const user = typed.user || textOf(form, 'user');
  const password = typed.password || String(form.get('password'));
  if (typed.address === old.address && user === old.user && !password) return before;
  if (!typed.address && (password || user !== old.user) && (user || password)) {
    throw invalid('Enter the camera’s address too. An encoder that sends its stream here needs no user or password: its page will give you a stream key');
  }
  if (!typed.address) return 'publisher';
  if (/^[\w.:[\]-]+$/.test(typed.address)) typed.address = `onvif://${typed.address}`;
  if (!typed.address.includes('://')) throw invalid(`The address needs its protocol, as in rtsp://${typed.address}`);
  // The stored password must not go to an address that it was not meant for.
  if (user && !password && old.password === REDACTED) throw invalid('Enter the password again, because the address or the user has changed');
  return withLogin(typed.address, user, password);
}

/** Moves a login from the address into its own fields, where it can be corrected. */
export function moveLogin(/** @type {{ target: HTMLInputElement }} */ { target }) {
  const { address, user, password } = splitSource(target.value.trim());
  if (!target.form || !(user || password)) return;
  target.value = address;
  target.form.user.value = user;
  target.form.password.value = password || target.form.password.value;
}

/** @type {(address: string, user: string, password: string) => string} */
export function withLogin(address, user, password) {
  const login = user || password ? `${encodeURIComponent(user)}:${encodeURIComponent(password)}@` : '';
  return address.replace('://', () => `://${login}`);
}

export const titleField = (/** @type {string} */ value, placeholder = 'Front door') => field('Name', 'title', { value, maxlength: 100, autocomplete: 'off', placeholder });

/** @type {(title: string | undefined, path: string) => Promise<Child>} */
export async function titleWarning(title, path) {
  /** @type {Viewer | null} */
  const found = title ? await get(`v3/viewer/paths${toQuery({ cameras: 1, search: title })}`) : null;
  return found?.items.some((other) => other.title === title && other.name !== path) && alert('warning', `Another camera is named “${title}” too.`);
}

export const ownEntryWarning = (/** @type {string} */ name) => (
  alert('warning', `${name} gets settings of its own, and no longer takes those that it shares with other paths through a pattern.`));

/** @type {(body: Keys) => Step} */
export const batchStep = (body) => ({ method: 'POST', path: 'v3/config/paths/batch', body });

/** @type {(verb: 'add' | 'patch', path: string, body: Keys, batch?: Keys) => Step} */
export function pathStep(verb, path, body, batch) {
  if (batch) return batchStep({ ...batch, [verb]: { ...batch[verb], [path]: body } });
  return { method: verb === 'add' ? 'POST' : 'PATCH', path: route(verb, path), body };
}

/** @type {(name: string) => Promise<[import('../shell/change.js').Original, Keys | null]>} */
async function ownEntryAndSubStream(name) {
  const edits = await entryOf(name);
  if (!edits) throw invalid(`${name} has no settings of its own: its publisher has chosen the name`);
  return [edits, await subStreamOf(edits.body)];
}

export async function renameCamera(/** @type {string} */ name) {
  const [edits, sub] = await ownEntryAndSubStream(name);
  openChange({
    title: `Rename ${titleOf(name)}`,
    verb: 'Rename',
    fields: [titleField(edits.body.title, name), field('Path', 'name', { ...PATH_FIELD, required: true, value: name }, 'It is part of its URLs, and need not change with the name.')],
    edits,
    async plan(form) {
      const [title, to] = [textOf(form, 'title'), textOf(form, 'name')];
      const rename = { [name]: to, ...(sub && to !== name && { [sub.name]: sub.name === `${to}-sub` ? undefined : await unusedPath(`${to}-sub`) }) };
      const [moves, retitles] = [to !== name, title !== edits.body.title];
      const retitle = retitles ? pathStep('patch', name, { title }) : null;
      return {
        step: moves ? batchStep({ rename, patch: retitles ? { [name]: { title } } : {} }) : retitle,
        effects: [
          retitles && [h('p', {}, `Its name becomes “${title || to}”.`), await titleWarning(title, name)],
          moves && h('p', {}, `Its path becomes ${to}, and its permissions follow. Viewers and publishers that use the old URLs stop working.`),
        ],
        hides: ({ kind }) => ['accessGained', 'accessLost'].includes(kind),
        titles: new Map(Object.entries(rename).flatMap(([from, next = from]) => [[from, titleOf(name)], [next, title || to]])),
        done() {
          location.replace(href('path', { path: to }));
          return retitles ? `Renamed it to ${title || to}.` : `Its path is now ${to}.`;
        },
      };
    },
  });
}

export async function removeCamera(/** @type {string} */ name) {
  const [[edits, sub], all] = await Promise.all([ownEntryAndSubStream(name), allUsers()]);
  const users = all.filter(({ permissions }) => permissions.some(({ path }) => path === name));
  const title = titleOf(name);
  const effects = [
    h('p', {}, `Its viewers are disconnected, and its settings${sub ? ' and its sub stream' : ''} are removed. Any footage stays under Recordings until it expires.`),
    users.length > 0 && h('p', {}, `These users keep their permissions for its path, ${name}: ${users.map(({ user }) => user).join(', ')}.`),
  ];
  const done = () => {
    location.hash = href('paths');
    return `Removed ${title}.`;
  };
  const step = sub ? batchStep({ delete: [name, sub.name] }) : { method: 'DELETE', path: route('delete', name) };
  openChange({ title: `Remove ${title}?`, verb: 'Remove', edits, plan: async () => ({ step, effects, hides: ({ kind }) => kind === 'footageLeft', done }) });
}

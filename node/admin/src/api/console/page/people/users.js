// @ts-check
// The internal users, and the forms that add, change and remove them.

/** @import { Child, Effect, InternalUser, Permission, View, Viewer } from '../types.js' */
import { streamKeys } from '../cameras/encoder.js';
import { reporting } from '../shell/actions.js';
import { get, setCredentials } from '../shell/api.js';
import { invalid, openChange, original } from '../shell/change.js';
import { alert, empty, h } from '../shell/dom.js';
import { VERBATIM, checkbox, field, pair, textOf } from '../shell/fields.js';
import { hasPrivateNetworks, networks } from './networks.js';
import { PAGE_ROWS, isFound, nothing, pager, searchBox, table } from '../shell/lists.js';
import { Loaded } from '../shell/loaded.js';
import { resolveOtherPath } from './other-path.js';
import { route } from '../shell/route.js';
import { setupNotice } from './setup.js';
import { learnTitles, loadTitles, titleOf } from '../shell/titles.js';

const USERS = 'v3/config/internal-users';

/** The actions that concern paths: as a column, and as a verb. */
export const PATH_ACTIONS = new Map([
  ['read', ['Live', 'watch']], ['playback', ['Recordings', 'play back']], ['publish', ['Publish', 'publish to']], ['ptz', ['PTZ', 'move']], ['talk', ['Talk', 'talk through']],
  ['data', ['Data', 'post data to']],
]);

const OTHER_ACTIONS = new Map([['api', 'change all settings'], ['metrics', 'read metrics'], ['pprof', 'read profiles']]);

/** @type {Loaded<{ users: InternalUser[], method: string, areUsed: boolean }>} */
const loaded = new Loaded();

/** @returns {Promise<InternalUser[]>} */
export const allUsers = async () => (await get(`${USERS}/list?itemsPerPage=100000`)).items;

/** @type {View} */
export const usersView = {
  wants: {},
  leave: () => loaded.clear(),
  lead(viewer, frame) {
    if (frame) {
      loaded.use(String(frame.applied), async () => {
        const [users, { authMethod, authInternalUsersFirst }] = await Promise.all([allUsers(), get('v3/config/global/get')]);
        return { users, method: authMethod, areUsed: authMethod === 'internal' || authInternalUsersFirst };
      });
    }
    const { value, error } = loaded;
    return [
      h('div.title', {}, h('h1', {}, 'Users'), h('button.primary.end', { onclick: reporting(() => editUser(null, viewer)) }, 'Add user…'), searchBox('Search users')),
      setupNotice(viewer),
      error && alert('error', error),
      value && !value.areUsed && alert('warning', `These users have no effect, because authMethod is ${value.method}.`),
      value ? h('section.panel', {}, userTable(value.users, viewer)) : !error && empty('Loading…'),
    ];
  },
};

/** The forms say these effects in their own words. @type {(effect: Effect) => boolean} */
const isOwnEffect = ({ kind }) => ['userAdded', 'userRemoved', 'passwordChanged', 'accessGained', 'accessLost', 'loginEnded'].includes(kind);

const nameOf = (/** @type {{ user: string }} */ { user }) => (user === 'any' ? 'Everybody, without a login' : user);

/** Says what permissions allow, such as `watch door, yard`. */
export function describe(/** @type {Permission[]} */ permissions) {
  return [...new Set(permissions.map(({ action }) => action))].map((action) => {
    const paths = permissions.filter((one) => one.action === action).map(({ path }) => path ?? '');
    return OTHER_ACTIONS.get(action) ?? `${PATH_ACTIONS.get(action)?.[1] ?? action} ${paths.includes('') ? 'all cameras' : paths.map(titleOf).join(', ')}`;
  }).join('; ');
}

/** @type {(users: InternalUser[], viewer: Viewer) => Child} */
function userTable(users, viewer) {
  const { offset = 0 } = route().parameters;
  const found = users.filter((user) => isFound(nameOf(user), networks(user.ips), describe(user.permissions), user.permissions.map(({ path }) => path)));
  if (!found.length) return nothing('There are no users, so nobody may do anything.');
  /** @type {(label: string, open: typeof removeUser, user: InternalUser) => HTMLElement} */
  const button = (label, open, user) => h('button', { onclick: reporting(() => open(user.id, viewer)), 'aria-label': `${label} ${nameOf(user)}` }, `${label}…`);
  return [table(found.slice(Number(offset), Number(offset) + PAGE_ROWS), ({ id }) => id, [
    { title: 'User', kind: 'wide', cell: (user) => [nameOf(user), user.ips.length > 0 && h('small', {}, `Only from ${networks(user.ips)}`),
      user.user !== 'any' && !user.pass && h('small.problem', {}, 'Has no password')] },
    { title: 'May', kind: 'wide', cell: ({ permissions }) => describe(permissions) || 'nothing' },
    { title: 'Actions', kind: 'wide actions', cell: (user) => h('div.buttons', {}, button('Edit', editUser, user), button('Remove', removeUser, user)) },
  ]), pager(found.length)];
}

/** @type {(permissions: Permission[], action: string, path: string) => boolean} */
const has = (permissions, action, path) => permissions.some((one) => one.action === action && (one.path === path || !PATH_ACTIONS.has(action)));

/** @type {(permissions: Permission[], cameras: string[]) => Child} */
function permissionFields(permissions, cameras) {
  const paths = [...new Set(['', ...permissions.filter(({ action }) => PATH_ACTIONS.has(action)).map(({ path }) => path), ...cameras])];
  /** @type {(label: string, value: (action: string) => string, isChecked: (action: string) => boolean) => Child} */
  const boxes = (label, value, isChecked) => [...PATH_ACTIONS].map(([action, [title]]) => (
    h('input', { type: 'checkbox', name: 'permission', value: value(action), checked: isChecked(action), 'aria-label': `${title}: ${label}` })));
  return [
    h('div.matrix', {},
      h('div', {}, h('b', {}, 'Camera'), [...PATH_ACTIONS.values()].map(([title]) => h('small', {}, title))),
      paths.map((path) => h('div', {}, h('span', { title: path }, titleOf(path) || 'All cameras'), boxes(titleOf(path) || 'all cameras', (action) => `${action} ${path}`, (action) => has(permissions, action, path)))),
      h('div', {}, h('input', { name: 'other', ...VERBATIM, placeholder: 'Other path', 'aria-label': 'Another path', title: 'A name, or ~ and a regular expression' }),
        boxes('the other path', (action) => action, () => false))),
    h('div.checks', { onchange: letAdministratorWatch }, checkbox('Administrator', 'permission', has(permissions, 'api', ''), 'api '),
      checkbox('Metrics', 'permission', has(permissions, 'metrics', ''), 'metrics '),
      has(permissions, 'pprof', '') && checkbox('Profiles', 'permission', true, 'pprof ')),
  ];
}

/** The permission `api` alone shows no picture, which is rarely meant. */
function letAdministratorWatch(/** @type {{ target: HTMLInputElement }} */ { target }) {
  if (target.value !== 'api ' || !target.checked) return;
  for (const box of target.form?.querySelectorAll('input') ?? []) box.checked ||= ['read ', 'playback '].includes(box.value);
}

/** @type {(form: FormData, other: string) => Permission[]} */
function permissionsOf(form, other) {
  const permissions = form.getAll('permission').map((value) => {
    const [, action, path] = String(value).match(/^(\w+)(?: ([^]*))?$/) || [];
    // An empty path would stand for all.
    if (path === undefined && !other) throw invalid('Enter the other path, or clear its boxes');
    return { action, path: path ?? other };
  });
  if (other && !permissions.some(({ path }) => path === other)) throw invalid(`Choose what the user may do with ${other}`);
  return permissions;
}

/** Without an id, it adds a user. @type {(id: string | null, viewer: Viewer) => Promise<void>} */
async function editUser(id, viewer) {
  const [edits, cameras, users] = await Promise.all([id ? original(`${USERS}/get/${id}`) : null, get('v3/viewer/paths?cameras=1'), allUsers()]);
  /** @type {InternalUser} */
  const old = edits?.body ?? { id: '', user: '', pass: '', ips: [], permissions: [] };
  learnTitles(cameras.items);
  await loadTitles(old.permissions.map(({ path }) => path));
  const isAnybody = old.user === 'any';
  const fields = [
    !isAnybody && pair(field('Name', 'user', { ...VERBATIM, value: old.user, required: true }),
      field('Password', 'pass', { type: 'password', autocomplete: 'new-password', required: !id, minlength: 8, placeholder: old.pass && 'Unchanged' }, 'At least 8 characters.')),
    permissionFields(old.permissions, cameras.items.map((/** @type {{ name: string }} */ { name }) => name)),
    field('Only from these addresses', 'ips', { ...VERBATIM, value: old.ips.join(', '), placeholder: 'Anywhere' }, 'Such as 192.168.1.0/24, separated by commas.'),
  ];
  openChange({
    title: id ? nameOf(old) : 'Add a user',
    verb: id ? 'Save' : 'Add',
    fields,
    edits,
    async plan(form) {
      const [user, pass] = [isAnybody ? 'any' : textOf(form, 'user'), String(form.get('pass') ?? '')];
      const other = await resolveOtherPath(textOf(form, 'other'));
      const next = { ...old, user, pass: pass || old.pass, ips: textOf(form, 'ips').split(/[\s,]+/).filter(Boolean), permissions: permissionsOf(form, other.path) };
      if (user !== old.user && user.includes(':')) throw invalid('A name cannot contain a colon');
      if (user !== old.user && users.some((one) => one.user === user)) throw invalid(`There is a user named ${user} already`);
      const effects = changeEffects(old, next, pass !== '');
      if (id && !effects.some(Boolean)) throw invalid('Nothing has been changed');
      const body = { user, ips: next.ips, permissions: next.permissions, ...(pass && { pass, hashPass: true }) };
      return {
        step: id ? { method: 'PATCH', path: `${USERS}/patch/${id}`, body } : { method: 'POST', path: `${USERS}/add`, body },
        effects: [warnings(users, old, next, viewer), other.warning, effects],
        hides: isOwnEffect,
        done() {
          if (pass && old.user === viewer.user) setCredentials(user, pass);
          return id ? 'Saved.' : `Added ${user}.`;
        },
      };
    },
  });
}

/** @type {(old: InternalUser, next: InternalUser, hasNewPassword: boolean) => Child[]} */
function changeEffects(old, next, hasNewPassword) {
  /** @type {(some: Permission[], others: Permission[]) => Permission[]} */
  const without = (some, others) => some.filter(({ action, path }) => !has(others, action, path));
  const gained = without(next.permissions, old.permissions);
  const lost = without(old.permissions, next.permissions);
  const name = nameOf(next);
  return [
    gained.length > 0 && h('p', {}, `${name} may ${describe(gained)}.`),
    lost.length > 0 && h('p', {}, `${name} loses the permission to ${describe(lost)}. Sessions and links that rely on it end.`),
    old.id && (hasNewPassword || next.user !== old.user) && h('p', {}, `The login changes. The sessions, links and saved logins of ${old.user} end.`),
    String(next.ips) !== String(old.ips) && h('p', {}, `This holds ${next.ips.length ? `only from ${networks(next.ips)}` : 'from anywhere'}.`),
  ];
}

/** @type {(users: InternalUser[], old: InternalUser, next: InternalUser | null, viewer: Viewer) => Child} */
function warnings(users, old, next, viewer) {
  const isAdministrator = (/** @type {InternalUser} */ { permissions }) => has(permissions, 'api', '');
  const after = [...users.filter(({ id }) => id !== old.id), ...(next ? [next] : [])];
  const concernsViewer = old.user === (viewer.user ?? 'any') && isAdministrator(old);
  const own = after.filter((user) => (user.user === old.user || user === next) && isAdministrator(user));
  const twins = after.filter((user) => user !== next && user.user === old.user && old.user !== 'any');
  const anonymous = after.filter(({ user, ips }) => user === 'any' && (!ips.length || hasPrivateNetworks(ips)));
  const open = anonymous.flatMap(({ permissions }) => permissions).filter(({ action, path }) => PATH_ACTIONS.has(action) && !path);
  const everybody = anonymous.some(({ ips }) => !ips.length) ? 'Everybody' : 'Everybody in a private network';
  return [
    concernsViewer && !own.length && alert('error', h('strong', {}, 'You lose your own access to these pages. '),
      after.some(isAdministrator) ? 'Another administrator can give it back.' : 'No administrator is left, and only somebody at the server’s machine can create one.'),
    concernsViewer && own.length > 0 && own.every(({ ips }) => ips.length) && String(next?.ips) !== String(old.ips)
      && alert('warning', 'You lose your own access unless your address is among those.'),
    concernsViewer && own.length > 0 && next && next.user !== old.user && h('p', {}, `You then log in as ${next.user}.`),
    twins.length > 0 && alert('warning', `Another entry for ${old.user} stays, with its own password. It may ${describe(twins.flatMap(({ permissions }) => permissions)) || 'do nothing'}.`),
    next && isAdministrator(next) && ![...next.permissions, ...open].some(({ action }) => action === 'read')
      && alert('warning', `${nameOf(next)} sees no live picture without the permission Live.`),
    next?.user !== 'any' && open.length > 0 && alert('warning', `${everybody} may still ${describe(open)} without a login. Edit that entry to end it.`),
  ];
}

/** @type {(id: string, viewer: Viewer) => Promise<void>} */
async function removeUser(id, viewer) {
  const [edits, users, keys] = await Promise.all([original(`${USERS}/get/${id}`), allUsers(), streamKeys()]);
  const name = nameOf(edits.body);
  const keyPaths = keys.filter(({ user }) => user === edits.body.user).map(({ path }) => path);
  await loadTitles(keyPaths);
  const cameras = keyPaths.map((path) => titleOf(path)).join(', ');
  const keptKeys = cameras && alert('warning', `The stream key of ${cameras}, which ${name} has made, works until you replace it.`);
  const twins = users.filter((user) => user.id !== id && user.user === edits.body.user && user.user !== 'any');
  const plan = async (/** @type {FormData} */ form) => {
    const removed = form.has('twins') ? twins : [];
    const kept = twins.filter((user) => !removed.includes(user));
    const old = { ...edits.body, permissions: [edits.body, ...removed].flatMap(({ permissions }) => permissions) };
    const loss = `${kept.length ? `This entry no longer lets ${name}` : `${name} may no longer`} ${describe(old.permissions) || 'log in'}.`;
    return {
      step: { method: 'DELETE', path: `${USERS}/delete/${id}${removed.length ? '?allEntries=true' : ''}` },
      effects: [warnings(users.filter((user) => !removed.includes(user)), old, null, viewer), keptKeys, h('p', {}, `${loss} Sessions, links and saved logins end at once.`)],
      hides: isOwnEffect,
      done: () => `Removed ${kept.length ? `one entry of ${name}` : name}.`,
    };
  };
  const fields = twins.length > 0 && checkbox(`Also remove the other entries for ${name}, through which they would keep access`, 'twins', true);
  openChange({ title: `Remove ${name}?`, verb: 'Remove', fields, edits, plan });
}

// @ts-check
// Staying logged in: this browser's token, and the list of all that the viewer may revoke.

/** @import { SavedLogin } from '../types.js' */
import { toast } from '../shell/actions.js';
import { ApiError, explain, post, savedLogin, send, setCredentials, usesSavedLogin } from '../shell/api.js';
import { h } from '../shell/dom.js';
import { time } from '../shell/format.js';
import { revocableList } from '../shell/revocable.js';

export const loginsView = revocableList({
  title: 'Devices that stay logged in',
  kind: 'logins',
  none: 'There are none. For a wall screen, tick “Stay logged in” when you log in there.',
  name: (/** @type {SavedLogin} */ { user, note }) => `the login of ${user}${note && ` in ${note}`}`,
  columns: [
    { title: 'Device', kind: 'wide', cell: ({ id, note }) => [note || 'Unknown', id === savedLogin()?.id && h('small', {}, 'This browser')] },
    { title: 'User', cell: ({ user }) => user },
    { title: 'Since', cell: ({ created }) => time(created) },
  ],
});

/** Exchanges the password that has just been entered for a token. */
export async function saveLogin(/** @type {string} */ name) {
  try {
    const { id, token } = await post('v3/logins/add', { note: name ? `${name} (${deviceName()})` : deviceName() });
    forgetLogin();
    savedLogin({ id, header: `Bearer ${token}` });
    setCredentials('', token);
    if (!usesSavedLogin()) toast('You stay logged in only in this tab, because the browser stores nothing for this page.');
  } catch (error) {
    // The login form reports a wrong password.
    if (!(error instanceof ApiError && error.status === 401)) toast(`You stay logged in only in this tab. ${explain(error)}`);
  }
}

/** Removes this browser's token, and revokes it. */
export function forgetLogin() {
  const login = savedLogin();
  if (!login) return;
  savedLogin(null);
  send('DELETE', `v3/logins/delete/${login.id}`, {}, { Authorization: login.header }).catch((error) => {
    if (![401, 404].includes(error.status)) toast(`This browser has forgotten its login, but could not revoke it. ${explain(error)}`);
  });
}

function deviceName() {
  /** Browsers also name those that they descend from, so the order matters. */
  const first = (/** @type {Record<string, string>} */ names) => Object.entries(names).find(([mark]) => navigator.userAgent.includes(mark))?.[1];
  const browser = first({ Edg: 'Edge', Firefox: 'Firefox', Chrom: 'Chrome', Safari: 'Safari' });
  const system = first({ iPhone: 'iPhone', iPad: 'iPad', Android: 'Android', Windows: 'Windows', Mac: 'Mac', Linux: 'Linux' });
  return [browser, system].filter(Boolean).join(' on ');
}

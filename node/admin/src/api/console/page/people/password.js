// @ts-check
// The page on which a user changes their own password.

/** @import { View } from '../types.js' */
import { toast } from '../shell/actions.js';
import { ApiError, basicLogin, post, savedLogin, setCredentials } from '../shell/api.js';
import { invalid } from '../shell/change.js';
import { empty, h } from '../shell/dom.js';
import { field } from '../shell/fields.js';
import { newPasswordForm } from './setup.js';

/** @type {View} */
export const passwordView = {
  opensTo: 'staff',
  lead({ user }) {
    if (user === null) return empty('You are not logged in.');
    /** @type {(pass: string, form: FormData) => Promise<void>} */
    const save = async (pass, form) => {
      await post('v3/viewer/password', { pass }, { Authorization: basicLogin(user, String(form.get('present'))) }).catch((error) => {
        throw error instanceof ApiError && error.status === 401 ? invalid('The present password is wrong') : error;
      });
      savedLogin(null);
      setCredentials(user, pass);
      window.dispatchEvent(new Event('changed'));
      toast('Your password has been changed.');
    };
    const before = [
      h('h1', {}, `Password of ${user}`),
      field('Present password', 'present', { type: 'password', autocomplete: 'current-password', required: true }),
    ];
    return newPasswordForm(before, h('p.soft', {}, 'Your other sessions, your devices that stay logged in, and the links that you have made will end.'), 'Change', save);
  },
};

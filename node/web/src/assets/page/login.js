// @ts-check
// The login form. Credentials come from the form, or else from the page's URL. Typed credentials are stored for the tab.

/** @import { Credentials } from '../common/requests.js' */
import { StoredText } from '../common/dom.js';
import { decoded } from '../common/requests.js';
import { part } from './page.js';

class Login {
  #memory = new StoredText('sessionStorage', `weft-login ${location.pathname}${location.search}`);
  /** The typed credentials, as a query string. */
  #typed = this.#memory.text;

  /** @returns {Credentials} */
  get credentials() {
    // `location` hides the user of `http://user:pass@host/`.
    const { username, password, search } = new URL(document.URL);
    if (username && !this.#typed) return { user: decoded(username), pass: decoded(password) };
    const query = new URLSearchParams(this.#typed || search);
    return { user: query.get('user'), pass: query.get('pass'), token: query.get('token') || query.get('jwt') };
  }

  /** Shows the form and waits until it is submitted. */
  async ask() {
    const [form, user, pass] = [part('login', 'form'), part('user', 'input'), part('pass', 'input')];
    this.#memory.text = '';
    pass.value = '';
    form.hidden = false;
    // In an iframe, do not steal the focus from the embedding page.
    if (window.top === window) (user.value ? pass : user).focus();
    await new Promise((sent) => { form.onsubmit = (event) => sent(event.preventDefault()); });
    form.hidden = true;
    // The server accepts a token in the password field.
    this.#typed = new URLSearchParams({ user: user.value.trim(), pass: pass.value }).toString();
    this.#memory.text = this.#typed;
  }
}

export const login = new Login();

// @ts-check
// The login form. Credentials come from the form, or else from the page's URL. Typed credentials are stored for the tab.

/** @typedef {{ user?: string | null, pass?: string | null, token?: string | null }} Credentials */

/** Whether the script runs in its own page. When embedded it has no form, so the browser may prompt for a password. */
const IS_PAGE = Boolean(document.currentScript && 'page' in document.currentScript.dataset);

/**
 * Returns the request headers for these credentials.
 * @param {Credentials} credentials
 */
function loginHeaders({ user, pass, token }) {
  // Suppresses the browser's password dialog. Unlike a custom header, `Accept` needs no CORS preflight.
  /** @type {Record<string, string>} */
  const headers = IS_PAGE ? { Accept: '*/*; login=form' } : {};
  // `Basic` encodes UTF-8 bytes (RFC 7617 section 2.1).
  const basic = () => btoa(String.fromCharCode(...new TextEncoder().encode(`${user || ''}:${pass || ''}`)));
  if (token) headers.Authorization = `Bearer ${token}`;
  else if (user || pass) headers.Authorization = `Basic ${basic()}`;
  return headers;
}

class Login {
  #memory = new StoredText('sessionStorage', `weft-login ${location.pathname}${location.search}`);
  /** The typed credentials, as a query string. */
  #typed = this.#memory.text;

  /** @returns {Credentials} */
  get credentials() {
    // `location` hides the user of `http://user:pass@host/`.
    const { username, password, search } = new URL(document.URL);
    if (username && !this.#typed) return { user: decodeURIComponent(username), pass: decodeURIComponent(password) };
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

const login = new Login();

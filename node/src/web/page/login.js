// @ts-check
// The log-in form of the pages. Credentials come from the form, or else from the page's address; the tab remembers what was typed.

/** @typedef {{ user?: string | null, pass?: string | null, token?: string | null }} Credentials */

/** Whether the script runs in its own page. Where it is embedded there is no form, and the browser may ask for a password. */
const IS_PAGE = Boolean(document.currentScript && 'page' in document.currentScript.dataset);

/**
 * The headers that show credentials.
 * @param {Credentials} credentials
 */
function loginHeaders({ user, pass, token }) {
  // Keeps the browser's own dialog away. Unlike a header of our own, this one needs no CORS preflight.
  /** @type {Record<string, string>} */
  const headers = IS_PAGE ? { Accept: '*/*; login=form' } : {};
  // `Basic` takes the bytes of UTF-8 (RFC 7617 section 2.1).
  const basic = () => btoa(String.fromCharCode(...new TextEncoder().encode(`${user || ''}:${pass || ''}`)));
  if (token) headers.Authorization = `Bearer ${token}`;
  else if (user || pass) headers.Authorization = `Basic ${basic()}`;
  return headers;
}

class Login {
  #memory = new Memory('sessionStorage', `weft-login ${location.pathname}${location.search}`);
  /** As a query. */
  #typed = this.#memory.text;

  /** @returns {Credentials} */
  get credentials() {
    // `location` hides the user of `http://user:pass@host/`.
    const { username, password, search } = new URL(document.URL);
    if (username && !this.#typed) return { user: decodeURIComponent(username), pass: decodeURIComponent(password) };
    const query = new URLSearchParams(this.#typed || search);
    return { user: query.get('user'), pass: query.get('pass'), token: query.get('token') || query.get('jwt') };
  }

  /** Shows the form until it is sent. */
  async ask() {
    const [form, user, pass] = [part('login', 'form'), part('user', 'input'), part('pass', 'input')];
    this.#memory.text = '';
    pass.value = '';
    form.hidden = false;
    // A frame does not take the focus from the page around it.
    if (window.top === window) (user.value ? pass : user).focus();
    await new Promise((sent) => { form.onsubmit = (event) => sent(event.preventDefault()); });
    form.hidden = true;
    // The server takes a password as a token where it wants one.
    this.#typed = new URLSearchParams({ user: user.value.trim(), pass: pass.value }).toString();
    this.#memory.text = this.#typed;
  }
}

const login = new Login();

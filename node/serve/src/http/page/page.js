// @ts-check
// Helpers for the page's elements, URL and query.

/**
 * Returns the element with this id, or a detached one if the page has none.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {string} id
 * @param {T} tag
 */
const part = (id, tag) => /** @type {HTMLElementTagNameMap[T]} */ (document.getElementById(id) || document.createElement(tag));

/**
 * Reads a boolean query parameter.
 * @param {string} name
 * @param {boolean} usual
 */
function flag(name, usual) {
  const value = new URLSearchParams(location.search).get(name);
  return value === null ? usual : !['0', 'false', 'no'].includes(value.toLowerCase());
}

/** Returns the page's path name for display. */
function pageName() {
  const path = location.pathname.replace(/^\/+|\/+$/g, '');
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/**
 * Returns a URL under the page's path, keeping the query and any proxy prefix: `whep` on `/cam/` or `/cam` gives `/cam/whep`.
 * @param {string} file
 */
function beside(file) {
  const url = new URL(location.href);
  url.pathname = `${url.pathname.replace(/\/+$/, '')}/${file}`;
  url.hash = '';
  return url;
}

/**
 * Sets the text only if it differs, because screen readers announce every write.
 * @param {HTMLElement} element
 * @param {string} words
 */
function write(element, words) {
  if (element.textContent !== words) element.textContent = words;
}

/** A string in session or local storage. Browsers may deny storage to iframes, in which case nothing is stored. */
class StoredText {
  /**
   * @param {'sessionStorage' | 'localStorage'} place
   * @param {string} key
   */
  constructor(place, key) {
    this.place = place;
    this.key = key;
  }

  get text() {
    try {
      return window[this.place].getItem(this.key) || '';
    } catch {
      return '';
    }
  }

  set text(text) {
    try {
      window[this.place].setItem(this.key, text);
    } catch {
      // Storage is unavailable.
    }
  }
}

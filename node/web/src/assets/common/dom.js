// @ts-check
// Helpers for elements and for the browser's storage.

/**
 * Creates an element. Strings become text, never markup.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {string} [classes]
 * @param {Record<string, string>} [attributes]
 * @param {...(Node | string)} children
 */
export function element(tag, classes = '', attributes = {}, ...children) {
  const made = document.createElement(tag);
  if (classes) made.className = classes;
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

/** @type {WeakMap<HTMLElement, string>} */
const written = new WeakMap();

/**
 * Sets the text only if it differs from the last one. Screen readers announce every write, and it undoes a translation.
 * @param {HTMLElement} element
 * @param {string} words
 */
export function write(element, words) {
  if ((written.get(element) ?? element.textContent) !== words) element.textContent = words;
  written.set(element, words);
}

/** @type {(player: HTMLElement, video: HTMLVideoElement) => void} */
export function toggleFullScreen(player, video) {
  if (document.fullscreenElement) document.exitFullscreen();
  else if (document.fullscreenEnabled) player.requestFullscreen();
  else video.webkitEnterFullscreen?.();
}

/** A string in session or local storage. Browsers may deny storage to iframes, in which case nothing is stored. */
export class StoredText {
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

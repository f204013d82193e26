// @ts-check
// A viewer's HLS session. It outlasts a restart of playback, so that the viewer keeps its slot.

/** @import { LiveHost } from '../player/live.js' */
import { StoredText } from '../common/dom.js';
import { IS_PAGE } from '../common/requests.js';
import { parseMultivariant } from './playlist.js';
import { get } from './requests.js';

export class HlsSession {
  /** The page stores it, so that a reload continues the session. */
  #token = IS_PAGE ? new StoredText('sessionStorage', `weft-session ${location.pathname}`) : { text: '' };
  #isOpen = false;

  /** @param {LiveHost} host */
  constructor({ url, headers, lifetime }) {
    this.base = url('index.m3u8');
    this.headers = headers;
    lifetime.addEventListener('abort', () => this.end());
    window.addEventListener('pagehide', () => this.#leave(), { signal: lifetime });
  }

  /** The URL of the multivariant playlist. */
  get url() {
    const url = new URL(this.base);
    if (this.#token.text) url.searchParams.set('session', this.#token.text);
    return url;
  }

  /**
   * Loads that playlist. If the path has renditions, the result says whether `all` or `some` are listed, and whether one of them
   * stands in for the path.
   */
  async load(/** @type {AbortSignal} */ signal) {
    const response = await get(this.url, signal, this.headers).catch((error) => {
      if (!this.#token.text || !error.needsLogin) throw error;
      // The session has ended, so start a new one.
      this.#token.text = '';
      return get(this.url, signal, this.headers);
    });
    const list = parseMultivariant(await response.text(), new URL(response.url));
    this.#token.text = list.variants[0]?.url.searchParams.get('session') || '';
    this.#isOpen = true;
    const isFallback = new URL(response.url).searchParams.has('rendition') && !this.base.searchParams.has('rendition');
    const renditions = isFallback ? 'some' : response.headers.get('weft-renditions');
    return { ...list, isFallback, renditions, hasFiller: response.headers.has('weft-filler') };
  }

  end() {
    this.#leave();
    this.#token.text = '';
  }

  /** Frees the viewer's slot. Over TLS, the token is in a cookie. */
  #leave() {
    if (this.#isOpen && (this.#token.text || this.base.protocol === 'https:')) fetch(this.url, { method: 'DELETE', keepalive: true }).catch(() => {});
    this.#isOpen = false;
  }
}

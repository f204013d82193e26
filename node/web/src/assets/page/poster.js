// @ts-check
// Shows the path's snapshot until the video has a frame of its own.

import { loginHeaders } from '../common/requests.js';
import { login } from './login.js';
import { beside } from './page.js';

/** Every viewer asks for the same width, so that the node encodes the image once. */
const POSTER_WIDTH = 1280;

export class Poster {
  #abort = new AbortController();

  /**
   * @param {HTMLVideoElement} video
   * @param {() => void} shown called when the poster appears
   */
  constructor(video, shown) {
    this.video = video;
    this.shown = shown;
    video.addEventListener('playing', () => this.#remove(), { once: true });
  }

  /** Loads the snapshot. It is fetched by script, because the `poster` attribute cannot send credentials. */
  async load() {
    const url = beside('snapshot.jpg');
    url.searchParams.set('width', String(POSTER_WIDTH));
    try {
      const response = await fetch(url, { headers: loginHeaders(login.credentials), signal: this.#abort.signal });
      if (!response.ok) return;
      this.video.poster = URL.createObjectURL(await response.blob());
      this.shown();
    } catch {
      // The player reports any failure that matters.
    }
  }

  /** Otherwise the old snapshot would reappear whenever the player reconnects. */
  #remove() {
    this.#abort.abort();
    URL.revokeObjectURL(this.video.poster);
    this.video.removeAttribute('poster');
  }
}

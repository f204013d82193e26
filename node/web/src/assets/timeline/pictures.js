// @ts-check
// Stands in for recorded video that this browser cannot play: a few images that the server decodes, and the download.

/** @import { Recordings } from './recordings.js' */
import { element } from '../common/dom.js';
import { SECOND } from '../common/time.js';
import { DATE_FORMATS } from './scale.js';

const [PICTURES, PICTURE_STEP] = [4, 15 * SECOND];

export class FootagePictures {
  #row = element('div');
  /** The date of the first picture. */
  #start = NaN;
  #loading = new AbortController();

  /**
   * @param {Recordings} recordings
   * @param {() => void} download opens the form for a clip
   */
  constructor(recordings, download) {
    this.recordings = recordings;
    const button = Object.assign(element('button', 'tl-secondary', { type: 'button' }, 'Download a clip'), { onclick: download });
    const note = element('p', 'tl-status', {}, 'This browser cannot play the video. A clip plays in a program such as VLC.', button);
    this.root = element('div', 'tl-pictures', { hidden: '' }, note, this.#row);
  }

  /** Shows the pictures from a date on, unless it is among those that are shown. Null hides them. */
  show(/** @type {number | null} */ date) {
    this.root.hidden = date === null;
    if (date === null ? Number.isNaN(this.#start) : date >= this.#start && date < this.#start + PICTURES * PICTURE_STEP) return;
    this.#start = date ?? NaN;
    this.#loading.abort();
    this.#loading = new AbortController();
    for (const image of this.#row.querySelectorAll('img')) URL.revokeObjectURL(image.src);
    this.#row.replaceChildren();
    if (date !== null) this.#load(date, this.#loading.signal);
  }

  /** @type {(start: number, signal: AbortSignal) => Promise<void>} */
  async #load(start, signal) {
    for (let date = start; date < start + PICTURES * PICTURE_STEP && !signal.aborted; date += PICTURE_STEP) {
      const file = await this.recordings.snapshot(date, 1920, signal).catch(() => null);
      if (!file || signal.aborted) continue;
      const href = URL.createObjectURL(file);
      const time = DATE_FORMATS.second.format(date);
      this.#row.append(element('a', '', { href, download: `${time.replace(/\W/g, '-')}.jpg`, title: 'Save this picture' }, element('img', '', { src: href, alt: '' }), time));
    }
  }
}

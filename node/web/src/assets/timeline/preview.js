// @ts-check
// Shows the recorded frame at the date under the pointer. It loads one short MP4 at a time, and keeps the last frames.

import { element } from '../common/dom.js';
import { SECOND } from '../common/time.js';
import { Recordings } from './recordings.js';

export const PREVIEW_SIZE = { width: 192, height: 108 };

/** The view has this many previews, so that a resting hand and a second pass load nothing. */
const PREVIEWS_PER_VIEW = 150;

export class FramePreview {
  canvas = Object.assign(element('canvas', '', { hidden: '' }), PREVIEW_SIZE);
  /** By date; null if there is none. @type {Map<number, HTMLCanvasElement | null>} */
  #frames = new Map();
  /** @type {number | null} */
  #wanted = null;
  #isLoading = false;

  /** @param {Recordings} recordings */
  constructor(recordings) {
    this.recordings = recordings;
  }

  /**
   * @param {number | null} date null hides it
   * @param {number} viewLength
   */
  show(date, viewLength) {
    const footage = date !== null && this.recordings.footage.find(({ start, end }) => date >= start && date < end);
    const step = Math.ceil(viewLength / PREVIEWS_PER_VIEW / SECOND) * SECOND;
    this.#wanted = footage ? Math.max(Math.floor(date / step) * step, Math.ceil(footage.start)) : null;
    this.#draw();
  }

  async #draw() {
    const date = this.#wanted;
    const frame = date === null ? null : this.#frames.get(date);
    if (frame !== undefined) {
      this.canvas.hidden = !frame;
      if (frame) this.canvas.getContext('2d')?.drawImage(frame, 0, 0);
    } else if (date !== null && !this.#isLoading) {
      this.#isLoading = true;
      this.#frames.set(date, await this.#load(date).catch(() => null));
      if (this.#frames.size > PREVIEWS_PER_VIEW) this.#frames.delete(this.#frames.keys().next().value ?? 0);
      this.#isLoading = false;
      this.#draw();
    }
  }

  async #load(/** @type {number} */ start) {
    const signal = AbortSignal.timeout(10 * SECOND);
    const response = await this.recordings.ask('get', { ...Recordings.parameters({ start, end: start + 200 }), format: 'mp4' }, signal);
    const video = Object.assign(element('video'), { muted: true, preload: 'auto', src: URL.createObjectURL(await response.blob()) });
    try {
      await new Promise((done, fail) => {
        // A frame can be drawn only after a seek has ended.
        Object.assign(video, { onloadeddata: () => { video.currentTime = 0.001; }, onseeked: done, onerror: fail });
        signal.addEventListener('abort', fail);
      });
      if (!video.videoWidth) return null;
      const { width, height } = PREVIEW_SIZE;
      const frame = Object.assign(element('canvas'), PREVIEW_SIZE);
      const scale = Math.min(width / video.videoWidth, height / video.videoHeight);
      const [drawnWidth, drawnHeight] = [video.videoWidth * scale, video.videoHeight * scale];
      frame.getContext('2d', { alpha: false })?.drawImage(video, (width - drawnWidth) / 2, (height - drawnHeight) / 2, drawnWidth, drawnHeight);
      return frame;
    } finally {
      URL.revokeObjectURL(video.src);
      video.removeAttribute('src');
      video.load();
    }
  }
}

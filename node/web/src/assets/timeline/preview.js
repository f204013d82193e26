// @ts-check
// Shows the recorded frame at the date under the pointer. It loads one at a time, and keeps the last frames.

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
      this.#frames.set(date, await this.#load(date).catch(() => this.#loadImage(date)).catch(() => null));
      if (this.#frames.size > PREVIEWS_PER_VIEW) this.#frames.delete(this.#frames.keys().next().value ?? 0);
      this.#isLoading = false;
      this.#draw();
    }
  }

  /** The server decodes the video that this browser cannot. */
  async #loadImage(/** @type {number} */ date) {
    const image = await createImageBitmap(await this.recordings.snapshot(date, PREVIEW_SIZE.width, AbortSignal.timeout(10 * SECOND)));
    return scaledFrame(image, image.width, image.height);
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
      return scaledFrame(video, video.videoWidth, video.videoHeight);
    } finally {
      URL.revokeObjectURL(video.src);
      video.removeAttribute('src');
      video.load();
    }
  }
}

/** @type {(source: CanvasImageSource, width: number, height: number) => HTMLCanvasElement} */
function scaledFrame(source, width, height) {
  if (!width) throw new Error('there is no video');
  const frame = Object.assign(element('canvas'), PREVIEW_SIZE);
  const scale = Math.min(frame.width / width, frame.height / height);
  const [drawnWidth, drawnHeight] = [width * scale, height * scale];
  frame.getContext('2d', { alpha: false })?.drawImage(source, (frame.width - drawnWidth) / 2, (frame.height - drawnHeight) / 2, drawnWidth, drawnHeight);
  return frame;
}

// @ts-check
// Chooses among a stream's video variants: by the speed of recent downloads and the player's size, or from the menu.

/** @import { Variant } from './playlist.js' */
import { element } from '../common/dom.js';

/** The number of recent downloads that give the link's speed. */
const DOWNLOADS_KEPT = 5;
/** Seconds that slow downloads must have taken before the player goes down, so that a busy page does not count. */
const SLOW_SECONDS = 0.5;
/** The link must be this much faster than a better variant's peak. */
const UP_HEADROOM = 1.3;
/** Milliseconds before a variant is tried again. The pause doubles if it fails again within `SETTLED_AFTER`. */
const RETRY_PAUSE_MIN = 4000;
const RETRY_PAUSE_MAX = 16000;
const SETTLED_AFTER = 40000;

export class Quality {
  /** @type {{ bytes: number, seconds: number }[]} */
  #downloads = [];
  /** When each variant last failed, and for how long it is avoided, by its file. @type {Map<string, { at: number, pause: number }>} */
  #failures = new Map();
  menu = element('select', '', { 'aria-label': 'Quality' });
  /** Best first. @type {Variant[]} */
  variants = [];

  /**
   * @param {Variant[]} variants best first
   * @param {HTMLVideoElement} video
   */
  constructor(variants, video) {
    this.video = video;
    this.offer(variants);
    /** The variant that is played, or is about to be. @type {Variant} */
    this.current = this.#options()[0];
    /** Whether the last change was needed to keep playing. */
    this.isUrgent = false;
  }

  /**
   * Replaces the variants, because some have started or stopped.
   * @param {Variant[]} variants best first
   */
  offer(variants) {
    const files = (/** @type {Variant[]} */ all) => all.map(({ url }) => url.pathname).join();
    if (files(variants) === files(this.variants)) return;
    // The known ones keep their addresses, in which the server has noted where this viewer joined.
    this.variants = variants.map((one) => this.variants.find(({ url }) => url.pathname === one.url.pathname) || one);
    const chosen = this.menu.value;
    const options = variants.map(({ url, height }) => new Option(`${height}p`, url.pathname, false, url.pathname === chosen));
    this.menu.replaceChildren(new Option('Automatic', ''), ...options);
  }

  /**
   * Reads a response's body, and notes how fast it came.
   * @param {Response} response
   */
  async download(response) {
    const began = performance.now();
    const body = await response.arrayBuffer();
    this.#downloads = [...this.#downloads, { bytes: body.byteLength, seconds: (performance.now() - began) / 1000 }].slice(-DOWNLOADS_KEPT);
    return body;
  }

  /**
   * Chooses `current`. Within a segment, it changes only to keep playing.
   * @param {Variant} played
   * @param {{ isAtSegmentStart: boolean, isSilent: boolean }} state of that variant
   */
  update(played, { isAtSegmentStart, isSilent }) {
    const [bytes, seconds] = this.#downloads.reduce(([size, time], one) => [size + one.bytes, time + one.seconds], [0, 0]);
    const speed = (bytes * 8) / Math.max(seconds, 0.001);
    const isFailing = isSilent || (seconds > SLOW_SECONDS && speed < played.average);
    if (isFailing) this.avoid(played);
    else if (!isAtSegmentStart) return;
    const options = this.#options().filter((one) => !isFailing || isSilent || one.average <= played.average);
    const isMeasured = this.#downloads.length >= DOWNLOADS_KEPT || isFailing;
    const fits = (/** @type {Variant} */ one) => one.average <= played.average && !isFailing || (isMeasured && one.bandwidth * UP_HEADROOM <= speed);
    this.current = options.find(fits) || options[options.length - 1] || (isSilent && this.#longestAvoided(played)) || played;
    this.isUrgent = isFailing;
  }

  /** Notes that another variant is played from now on. */
  switched() {
    this.#downloads = [];
  }

  /** @param {Variant} variant */
  avoid({ url: { pathname } }) {
    const [last, at] = [this.#failures.get(pathname), performance.now()];
    if (last && at - last.at < last.pause) return;
    this.#failures.set(pathname, { at, pause: last && at - last.at < SETTLED_AFTER ? Math.min(last.pause * 2, RETRY_PAUSE_MAX) : RETRY_PAUSE_MIN });
  }

  /** Any other variant is better than a silent one, even if the link was too slow for it. @param {Variant} played */
  #longestAvoided(played) {
    const failedAt = (/** @type {Variant} */ { url }) => (this.#failures.get(url.pathname) || { at: 0 }).at;
    return this.variants.filter((one) => one !== played).sort((a, b) => failedAt(a) - failedAt(b))[0];
  }

  /** The variant from the menu, or else those that have not just failed and are no larger than the player needs. */
  #options() {
    const chosen = this.variants.filter(({ url }) => url.pathname === this.menu.value);
    if (chosen.length) return chosen;
    const usable = this.variants.filter((one) => {
      const failure = this.#failures.get(one.url.pathname);
      return !failure || performance.now() - failure.at >= failure.pause;
    });
    // A frame may be enlarged by a third, and beyond two device pixels a larger one shows nothing more.
    const scale = Math.min(window.devicePixelRatio, 2) * 0.75;
    const { clientWidth, clientHeight } = this.video;
    const enough = usable.filter(({ width, height }) => clientWidth > 0 && (width >= clientWidth * scale || height >= clientHeight * scale));
    return enough.length ? usable.slice(usable.indexOf(enough[enough.length - 1])) : usable;
  }
}

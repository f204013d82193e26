// @ts-check
// Moves the video to the variant that `Quality` has chosen. That variant's playlist is followed beside the played one until it
// has a keyframe at the right place. All variants number their segments and parts alike.

/** @import { Media, Variant } from './playlist.js' */
/** @import { Quality } from './quality.js' */
import { keyframeBefore } from './playlist.js';
import { loadPlaylist } from './requests.js';

/** A variant whose last parts are gaps has stopped. */
const SILENT_PARTS = 4;
/** A keyframe this many parts back is still ahead of what is shown. */
const KEYFRAME_PARTS_MAX = 1;
/** Milliseconds after which an older keyframe will do, and after which a variant without any is given up. */
const KEYFRAME_WAIT = 6000;
const VARIANT_WAIT = 12000;

/** Whether a playlist ends in gaps. @param {Media} list */
function endsInGaps({ segments, blocking }) {
  const gaps = segments.flatMap((one) => (one.parts.length || !one.url ? one.parts : [one]).map(({ gap }) => gap));
  return gaps.length > 0 && gaps.slice(blocking ? -SILENT_PARTS : -1).every(Boolean);
}

/** Keeps the playlist of a variant that is not played yet up to date. */
class NextVariant {
  /** @type {Media | null} */
  list = null;
  hasFailed = false;
  since = performance.now();
  #abort = new AbortController();

  /**
   * @param {Variant} variant
   * @param {AbortSignal} signal
   */
  constructor(variant, signal) {
    this.variant = variant;
    signal.addEventListener('abort', () => this.stop(), { signal: this.#abort.signal });
    /** Resolves after the next reload. */
    this.reloaded = this.#reload();
  }

  stop() {
    this.#abort.abort();
  }

  /** @returns {Promise<void>} */
  async #reload() {
    const open = this.list && this.list.segments[this.list.segments.length - 1];
    try {
      this.list = await loadPlaylist(this.variant.url, this.#abort.signal, this.list && open && { list: this.list, number: open.number, part: open.parts.length });
      this.reloaded = this.#reload();
    } catch {
      this.hasFailed = true;
    }
  }
}

export class VariantSwitch {
  /** @type {NextVariant | null} */
  #next = null;
  /** Whether the last switch may have gone back past the frame that was shown. */
  wasLate = false;

  /**
   * @param {Quality} quality
   * @param {AbortSignal} signal
   */
  constructor(quality, signal) {
    this.quality = quality;
    this.signal = signal;
    this.played = quality.current;
  }

  /**
   * Returns where to continue if the track is to change its variant now. It waits only if the played one is failing.
   * @param {{ list: Media, number: number, part: number }} position
   */
  async step({ list, number, part }) {
    const { quality } = this;
    quality.update(this.played, { isAtSegmentStart: part === 0, isSilent: endsInGaps(list) });
    if (this.#next && this.#next.variant !== quality.current) this.#drop();
    if (quality.current === this.played) return null;
    const next = this.#next || new NextVariant(quality.current, this.signal);
    this.#next = next;
    for (;;) {
      const waited = performance.now() - next.since;
      if (next.hasFailed || waited > VARIANT_WAIT || (next.list && endsInGaps(next.list))) {
        quality.avoid(next.variant);
        quality.current = this.played;
        return this.#drop();
      }
      const start = next.list && (keyframeBefore(next.list, number, part) || (quality.isUrgent ? firstKeyframe(next.list) : null));
      if (next.list && start && (quality.isUrgent || start.behind <= KEYFRAME_PARTS_MAX || waited > KEYFRAME_WAIT)) {
        this.played = next.variant;
        this.wasLate = quality.isUrgent || start.behind > KEYFRAME_PARTS_MAX;
        quality.switched();
        this.#drop();
        return { url: next.variant.url, list: next.list, number: start.number, part: start.part };
      }
      if (!quality.isUrgent) return null;
      await next.reloaded;
    }
  }

  #drop() {
    if (this.#next) this.#next.stop();
    this.#next = null;
    return null;
  }
}

/** The first keyframe of a playlist that starts after the track's position. @param {Media} list */
function firstKeyframe({ segments }) {
  const segment = segments.find(({ parts }) => parts.some(({ independent }) => independent));
  return segment ? { number: segment.number, part: segment.parts.findIndex(({ independent }) => independent), behind: 0 } : null;
}

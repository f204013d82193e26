// @ts-check
// Keeps a video just behind the newest media, and moves it over holes in its buffer. All times are in seconds.

/**
 * @typedef {{ start: number, end: number }} MediaRange
 * @typedef {Pick<HTMLVideoElement, 'currentTime' | 'playbackRate' | 'paused' | 'seeking'>} Playhead
 *
 * @typedef {object} LiveTarget
 * @property {number} reserve the media to keep ahead
 * @property {number} skipFrom the excess over that from which the video seeks
 * @property {boolean} [slowsDown] whether it plays slower to build up the reserve
 */

/** The largest change of the rate that is inaudible. */
const RATE_STEP = 0.08;

/** Media arrives in pieces, so the reserve varies by this much without any drift. */
const DRIFT_TOLERANCE = 0.15;

/** A seek into a gap in the audio never ends, although the time counts as buffered. It is given up at this excess. */
const SEEK_EXCESS_MAX = 2.5;

/** WebKit buffers again whenever the rate changes. So it plays at the normal rate, with at least this reserve. */
const WEBKIT_RESERVE = 1;

/** How long a pause in the arrival of media is remembered. */
const BURST_MEMORY = 20;

export const isWebKit = () => navigator.vendor?.startsWith('Apple');

/**
 * Returns the start of the next range, if a time is in a hole or within `margin` of one. Media is appended in order, so holes never fill.
 * @type {(ranges: MediaRange[], time: number, margin: number) => number | null}
 */
export function afterHole(ranges, time, margin) {
  if (ranges.some(({ start, end }) => time >= start && time < end - margin)) return null;
  const next = ranges.find(({ start }) => start > time);
  return next ? next.start + 0.001 : null;
}

/** @type {(video: Playhead & { readyState: number }, ranges: MediaRange[], target: LiveTarget, keepsRate?: boolean) => void} */
export function steerLive(video, ranges, { reserve, skipFrom, slowsDown }, keepsRate = isWebKit()) {
  const newest = ranges[ranges.length - 1];
  if (!newest) return;
  const wanted = newest.end - (keepsRate ? Math.max(reserve, WEBKIT_RESERVE) : reserve);
  const excess = wanted - video.currentTime;
  // A decoder stalls some frames before a hole.
  const next = afterHole(ranges, video.currentTime, video.readyState < 3 && !video.seeking ? 0.5 : 0.03);
  if (next !== null) {
    video.currentTime = Math.max(next, wanted);
  } else if (video.paused || (video.seeking && excess < SEEK_EXCESS_MAX)) {
    // The viewer or the decoder needs the position to stay.
  } else if (excess > skipFrom) {
    video.currentTime = Math.max(newest.start + 0.001, wanted);
  } else if (!keepsRate) {
    const rate = nextRate(video.playbackRate, slowsDown ? excess : Math.max(excess, 0));
    if (rate !== video.playbackRate) video.playbackRate = rate;
  }
}

/** A correction continues until the excess is gone, so that the rate changes seldom. */
function nextRate(/** @type {number} */ rate, /** @type {number} */ excess) {
  if (Math.abs(excess) > DRIFT_TOLERANCE) return 1 + Math.sign(excess) * RATE_STEP;
  return Math.sign(excess) === Math.sign(rate - 1) ? rate : 1;
}

/** Notices media that keeps arriving in bursts, as with very late audio. Skipping to the end of each would show almost nothing. */
export class BurstMeter {
  /** The recent moments at which the buffer has grown. @type {{ end: number, at: number, pause: number }[]} */
  #steps = [];

  /**
   * Returns the second longest recent pause, so that a single stall does not count.
   * @type {(end: number, now: number) => number}
   */
  observe(end, now) {
    const last = this.#steps[this.#steps.length - 1];
    if (end !== last?.end) this.#steps = [...this.#steps.filter(({ at }) => now - at < BURST_MEMORY), { end, at: now, pause: last ? now - last.at : 0 }];
    return this.#steps.map(({ pause }) => pause).sort((a, b) => b - a)[1] ?? 0;
  }
}

// @ts-check
// Holds messages of timed data until their frames are shown, and knows the dates of those frames. Times are the transport's,
// in seconds. Dates are in milliseconds.

/** @import { WeftMessage } from '../weft-player.js' */

/** Less than any frame, and more than all rounding. */
const TOLERANCE = 0.002;

/** Seconds for which passed messages and dates are kept. A recording may seek back within its buffer. */
const KEPT_SECONDS = 120;

/** Twice what a path may send within that time. More pile up only while the video is paused, and the oldest are dropped. */
const MESSAGES_MAX = 48000;

/** Unlike `Date.parse`, it keeps the microseconds. */
export function parseDate(/** @type {string} */ text) {
  return Date.parse(text.replace(/\.\d+/, '')) + Number(/\.\d+/.exec(text)?.[0] ?? 0) * 1000;
}

export class FrameDates {
  /** In order of arrival. @type {{ time: number, date: number }[]} */
  #dates = [];

  /** @type {(time: number, date: number) => void} */
  add(time, date) {
    this.#dates.push({ time, date });
    while (this.#dates[1] && this.#dates[1].time < time - KEPT_SECONDS) this.#dates.shift();
  }

  /** The date of a time, counted from the last one that is known before it, unless that is over `secondsMax` away. */
  at(/** @type {number} */ time, secondsMax = Infinity) {
    let at = this.#dates.length - 1;
    while (at > 0 && this.#dates[at].time > time + TOLERANCE) at -= 1;
    const known = this.#dates[at];
    if (!known || Math.abs(time - known.time) > secondsMax) return null;
    return known.date + (time - known.time) * 1000;
  }
}

export class MessageSchedule {
  /** In order of time. @type {{ time: number, message: WeftMessage, isShown: boolean }[]} */
  #messages = [];

  /** @type {(time: number, message: WeftMessage) => void} */
  add(time, message) {
    let at = this.#messages.length;
    while (at > 0 && this.#messages[at - 1].time > time) at -= 1;
    this.#messages.splice(at, 0, { time, message, isShown: false });
    if (this.#messages.length > MESSAGES_MAX) this.#messages.shift();
  }

  /** Returns the messages up to a time that have not been shown, including those that have come too late. */
  take(/** @type {number} */ time) {
    const due = this.#messages.filter((one) => !one.isShown && one.time <= time + TOLERANCE);
    for (const one of due) one.isShown = true;
    while (this.#messages[0]?.time < time - KEPT_SECONDS) this.#messages.shift();
    return due.map(({ message }) => message);
  }

  /** Skips the messages before a time, and lets the later ones be shown again. */
  seek(/** @type {number} */ time) {
    for (const one of this.#messages) one.isShown = one.time < time - TOLERANCE;
  }
}

// @ts-check
// The timeline's visible interval, and dates in the viewer's language and time zone.

import { DAY, HOUR, MINUTE, SECOND } from '../common/time.js';

/** The lengths of the view that the zoom buttons step through. */
const ZOOM_LEVELS = [MINUTE, 5 * MINUTE, 15 * MINUTE, HOUR, 6 * HOUR, DAY, 7 * DAY, 30 * DAY];

const TICK_STEPS = [
  ...[5, 10, 15, 30].map((count) => count * SECOND), ...[1, 2, 5, 10, 15, 30].map((count) => count * MINUTE),
  ...[1, 2, 3, 6, 12].map((count) => count * HOUR), ...[1, 2, 4, 7, 14].map((count) => count * DAY),
];

/** The share of the view that lies in the future, so that the live position is not at the very edge. */
const FUTURE_SHARE = 0.03;

export const DATE_FORMATS = {
  minute: new Intl.DateTimeFormat([], { timeStyle: 'short', hourCycle: 'h23' }),
  second: new Intl.DateTimeFormat([], { timeStyle: 'medium', hourCycle: 'h23' }),
  day: new Intl.DateTimeFormat([], { month: 'short', day: 'numeric' }),
  zonedDay: new Intl.DateTimeFormat([], { weekday: 'short', month: 'short', day: 'numeric', timeZoneName: 'short' }),
  full: new Intl.DateTimeFormat([], { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' }),
};

export class TimeScale {
  length = 15 * MINUTE;
  /** The end of the view, or null while it follows the present. @type {number | null} */
  #end = null;

  /** @param {() => number} now */
  constructor(now) {
    this.now = now;
  }

  get followsNow() { return this.#end === null; }

  get end() { return this.#end ?? this.now() + this.length * FUTURE_SHARE; }

  set end(end) { this.#end = end < this.now() + this.length * FUTURE_SHARE ? Math.max(end, this.length) : null; }

  get start() { return this.end - this.length; }

  /** The position of a date: 0 at the left edge and 1 at the right. */
  share(/** @type {number} */ date) { return (date - this.start) / this.length; }

  date(/** @type {number} */ share) { return this.start + share * this.length; }

  /** Centers the view on a date, unless that is visible. */
  reveal(/** @type {number} */ date) {
    if (date < this.start || date > this.end) this.end = date + this.length / 2;
  }

  /**
   * Changes the length, keeping the date `around` in its place.
   * @param {number} length
   * @param {number} around
   */
  zoom(length, around) {
    const share = this.share(around);
    this.length = Math.min(Math.max(length, MINUTE), 30 * DAY);
    this.end = around + (1 - share) * this.length;
  }

  /** The next shorter (-1) or longer (1) zoom level, if there is one. */
  level(/** @type {number} */ direction) {
    if (direction > 0) return ZOOM_LEVELS.find((level) => level > this.length);
    return ZOOM_LEVELS.findLast((level) => level < this.length);
  }

  /**
   * Returns round local times in the view, with labels that fit.
   * @param {number} width in pixels
   */
  ticks(width) {
    const fits = (/** @type {number} */ step) => (step / this.length) * width >= (step < MINUTE ? 92 : 72);
    const step = TICK_STEPS.find(fits) || 14 * DAY;
    const ticks = [];
    // A zone's offset is a multiple of 15 minutes, and may change within the view.
    const stride = Math.min(step, 15 * MINUTE);
    for (let date = Math.ceil(this.start / stride) * stride, { end } = this; date < end; date += stride) {
      const local = date - new Date(date).getTimezoneOffset() * MINUTE;
      if (local % step !== 0) continue;
      const isDay = local % DAY === 0;
      const format = isDay ? DATE_FORMATS.day : DATE_FORMATS[step < MINUTE ? 'second' : 'minute'];
      ticks.push({ date, isDay, label: format.format(date) });
    }
    return ticks;
  }
}

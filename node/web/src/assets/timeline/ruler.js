// @ts-check
// Draws the time labels, the footage and the position, and turns pointer input into seeking, panning and zooming.

/** @import { Interval, Recordings } from './recordings.js' */
/** @import { TimeScale } from './scale.js' */
import { element } from '../common/dom.js';
import { HOUR, MINUTE, SECOND } from '../common/time.js';
import { PREVIEW_SIZE } from './preview.js';
import { DATE_FORMATS } from './scale.js';

/** @type {(target: HTMLElement, from: number, to?: number) => HTMLElement} */
export function place(target, from, to) {
  target.style.left = `${from * 100}%`;
  if (to !== undefined) target.style.width = `${(to - from) * 100}%`;
  return target;
}

/** Sets the value and range of an ARIA slider, in seconds. */
export function describeSlider(/** @type {HTMLElement} */ slider, /** @type {Interval} */ range, date = 0, text = '') {
  const values = { min: Math.min(range.start, date), max: Math.max(range.end, date), now: date };
  for (const [name, value] of Object.entries(values)) slider.setAttribute(`aria-value${name}`, String(Math.round(value / SECOND)));
  slider.setAttribute('aria-valuetext', text || DATE_FORMATS.full.format(date));
}

/** The time by which a key moves a slider, or 0. */
export function keyStep(/** @type {KeyboardEvent} */ { key, shiftKey }, /** @type {number} */ small, /** @type {TimeScale} */ scale) {
  const [step, page] = [shiftKey ? MINUTE : small, scale.length / 5];
  return { ArrowLeft: -step, ArrowDown: -step, ArrowRight: step, ArrowUp: step, PageDown: -page, PageUp: page }[key] || 0;
}

/** The smallest width of footage and of gaps, in pixels. A failover of a second must show in a view of an hour. */
const MARK_PIXELS = 2;

export class Ruler {
  #ticks = element('div', 'tl-ticks');
  #band = element('div', 'tl-band');
  #head = element('div', 'tl-head');
  #events = element('div', 'tl-events');
  #protected = element('div', 'tl-protected');
  #gaps = element('div', 'tl-gaps');
  /** @type {Recordings['gaps']} */
  #knownGaps = [];
  #tipText = element('span');
  tip = element('div', 'tl-tip', { hidden: '', 'aria-hidden': 'true' }, this.#tipText);
  slider = element('div', 'tl-slider', { role: 'slider', tabindex: '0', 'aria-label': 'Time' }, this.#ticks, this.#band, this.#gaps, this.#events, this.#protected, this.#head);
  root = element('div', 'tl-ruler', {}, this.slider, this.tip);
  /** The horizontal positions of the pointers that are down. @type {Map<number, number>} */
  #pointers = new Map();
  #isPinching = false;
  #drawn = '';
  /** The date under a pointer that is dragging. @type {number | null} */
  dragged = null;

  /**
   * @param {TimeScale} scale
   * @param {{ seek: (date: number) => void, moved: () => void, pointed: (date: number | null) => void }} on `moved` reports a
   *   change of the view or of `dragged`
   */
  constructor(scale, on) {
    this.scale = scale;
    this.on = on;
    const { slider } = this;
    slider.addEventListener('pointerdown', (event) => this.#press(event));
    slider.addEventListener('pointermove', (event) => this.#move(event));
    slider.addEventListener('pointerup', (event) => this.#release(event));
    slider.addEventListener('pointercancel', (event) => this.#release(event));
    slider.addEventListener('pointerleave', () => {
      this.tip.hidden = true;
      on.pointed(null);
    });
    this.root.addEventListener('wheel', (event) => this.#wheel(event), { passive: false });
  }

  /** The date at a horizontal position in the window. */
  dateAt(/** @type {number} */ x) {
    const { left, width } = this.slider.getBoundingClientRect();
    return Math.min(this.scale.date(Math.min(Math.max((x - left) / width, 0), 1)), this.scale.now());
  }

  /** @param {PointerEvent} event */
  #press(event) {
    if (event.button !== 0) return;
    this.slider.setPointerCapture(event.pointerId);
    this.#pointers.set(event.pointerId, event.clientX);
    this.#isPinching = this.#pointers.size > 1;
    this.dragged = null;
    this.#point(event.clientX);
  }

  /** @param {PointerEvent} event */
  #move({ pointerId, clientX }) {
    const before = this.#pointers.get(pointerId);
    const other = [...this.#pointers].find(([id]) => id !== pointerId)?.[1];
    if (before !== undefined) this.#pointers.set(pointerId, clientX);
    this.#point(clientX);
    if (before === undefined || before === clientX) return;
    if (other !== undefined) {
      // Each finger stays on its date, so moving both pans.
      const ratio = Math.max(Math.abs(before - other), 20) / Math.max(Math.abs(clientX - other), 20);
      this.scale.zoom(this.scale.length * ratio, this.dateAt(other));
    } else if (!this.#isPinching) {
      this.dragged = this.dateAt(clientX);
    }
    this.on.moved();
  }

  /** @param {PointerEvent} event */
  #release({ pointerId, clientX, type }) {
    if (!this.#pointers.delete(pointerId)) return;
    this.dragged = null;
    if (type === 'pointerup' && !this.#isPinching) this.on.seek(this.dateAt(clientX));
  }

  /** Shows the date under the pointer. */
  #point(/** @type {number} */ x) {
    const [tip, date, { left, width }] = [this.tip, this.dateAt(x), this.slider.getBoundingClientRect()];
    tip.hidden = this.#pointers.size > 1;
    this.on.pointed(tip.hidden || this.dragged !== null ? null : date);
    const gap = this.#knownGaps.find(({ start, end }) => start <= date && date < end);
    const dateText = DATE_FORMATS[this.scale.length > 6 * HOUR ? 'full' : 'second'].format(date);
    this.#tipText.textContent = gap ? `${dateText}: ${gap.reason}` : dateText;
    // The preview may still widen it.
    const half = Math.max(tip.offsetWidth, PREVIEW_SIZE.width + 4) / 2;
    tip.style.left = `${Math.max(Math.min(x - left, width - half), half)}px`;
  }

  /** @param {WheelEvent} event */
  #wheel(event) {
    const { scale } = this;
    const sideways = event.shiftKey ? event.deltaX || event.deltaY : Math.abs(event.deltaX) > Math.abs(event.deltaY) && event.deltaX;
    // A page that is being scrolled must not get stuck here.
    const { scrollHeight, clientHeight } = document.documentElement;
    if (!sideways && !event.ctrlKey && scrollHeight > clientHeight && document.activeElement !== this.slider) return;
    event.preventDefault();
    if (sideways) scale.end += (sideways / this.slider.clientWidth) * scale.length;
    else scale.zoom(scale.length * 1.003 ** Math.min(Math.max(event.deltaY, -150), 150), this.dateAt(event.clientX));
    this.on.moved();
  }

  /**
   * @param {Recordings} recordings
   * @param {number} position
   */
  draw({ footage, events, protectedFootage, gaps }, position) {
    this.#knownGaps = gaps;
    const { scale } = this;
    const width = this.slider.clientWidth;
    if (!width) return;
    place(this.#head, scale.share(position));
    const pixel = (/** @type {number} */ date) => Math.round(Math.min(Math.max(scale.share(date), 0), 1) * width);
    const bars = [footage, events, protectedFootage, gaps].map((all) => Ruler.#bars(all.filter((one) => one.end > scale.start && one.start < scale.end), pixel));
    const state = JSON.stringify([width, scale.length, Math.round((scale.end / scale.length) * width), bars]);
    if (state === this.#drawn) return;
    this.#drawn = state;
    [this.#band, this.#events, this.#protected, this.#gaps].forEach((row, at) => {
      row.replaceChildren(...bars[at].map(({ start, end }) => place(element('i'), start / width, end / width)));
    });
    this.#ticks.replaceChildren(...scale.ticks(width).map(({ date, isDay, label }) => {
      const isCut = Math.min(pixel(date), width - pixel(date)) < label.length * 3.5;
      return place(element('span', isDay ? 'tl-day' : '', {}, isCut ? '' : label), scale.share(date));
    }));
  }

  /**
   * Converts intervals to pixels, so that each bar and each gap is wide enough to see.
   * @type {(intervals: Interval[], pixel: (date: number) => number) => Interval[]}
   */
  static #bars(intervals, pixel) {
    /** @type {Interval[]} */
    const bars = [];
    for (const { start, end } of intervals) {
      const [last, from] = [bars.at(-1), pixel(start)];
      const to = Math.max(pixel(end), from + MARK_PIXELS);
      if (last && from - last.start < 2 * MARK_PIXELS) {
        last.end = to;
      } else {
        if (last) last.end = Math.min(last.end, from - MARK_PIXELS);
        bars.push({ start: from, end: to });
      }
    }
    return bars;
  }
}

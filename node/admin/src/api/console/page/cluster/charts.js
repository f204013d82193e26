// @ts-check
// Figures with a chart of the last few minutes. Hovering over one chart shows that moment in all of them.

/** @import { Load } from '../types.js' */
import { h, redraw } from '../shell/dom.js';
import { bitrate, number, time } from '../shell/format.js';

/** Milliseconds between two points, and the number of points, as the node keeps them. */
export const [STEP, POINTS] = [5000, 61];

/** A short history is stretched to fill the chart, which spans at least this many steps. */
const STEPS_MIN = 12;

/** @type {Record<keyof Load, [string, (value: number) => string]>} */
const SERIES = { paths: ['Live paths', number], readers: ['Readers', number], inbound: ['Inbound', bitrate], outbound: ['Outbound', bitrate] };

/** How many steps into the past the pointer is. */
let pointed = 0;

/**
 * @param {Load[]} history oldest first
 * @param {Load[]} parts their sum is the current load
 * @param {(keyof Load)[]} keys
 */
export function charts(history, parts, keys = ['paths', 'readers', 'inbound', 'outbound']) {
  const past = history.slice(0, -1).reverse();
  return h('div.charts', {}, keys.map((key) => chart(key, [parts.reduce((sum, load) => sum + load[key], 0), ...past.map((load) => load[key])])));
}

/**
 * @param {keyof Load} key
 * @param {number[]} values newest first
 */
function chart(key, values) {
  const [title, format] = SERIES[key];
  const [peak, steps, shown] = [Math.max(...values), Math.max(STEPS_MIN, values.length - 1), Math.min(pointed, values.length - 1)];
  const points = values.map((value, back) => `${steps - back},${(98 - 88 * value / (peak || 1)).toFixed(1)}`);
  const span = `${Math.round(steps * STEP / 60000)} min`;
  const onpointermove = (/** @type {PointerEvent} */ { currentTarget, clientX }) => {
    const { right, width } = /** @type {Element} */ (currentTarget).getBoundingClientRect();
    pointAt(Math.max(0, Math.round((right - clientX) / width * steps)));
  };
  const picture = { viewBox: `0 0 ${steps} 100`, preserveAspectRatio: 'none', 'aria-hidden': true, onpointermove, onpointerleave: () => pointAt(0) };
  return h(`section.panel.chart.${key}`, {},
    h('h2', {}, title, shown > 0 && ` at ${time(Date.now() - shown * STEP)}`),
    h('strong', {}, format(values[shown])),
    h('svg', picture,
      h('path.area', { d: `M${steps},100L${points.join('L')}V100` }),
      h('path.line', { d: `M${points.join('L')}` }),
      h('path.point', { d: `M${points[shown]}h0.001` })),
    h('small', {}, h('span', {}, span), h('span', {}, `peak ${format(peak)}`)));
}

function pointAt(/** @type {number} */ back) {
  if (back === pointed) return;
  pointed = back;
  redraw();
}

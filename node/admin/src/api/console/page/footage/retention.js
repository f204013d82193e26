// @ts-check
// Retentions and forecasts in words.

/** @import { Camera } from '../types.js' */
import { h } from '../shell/dom.js';
import { count } from '../shell/format.js';

export const UNITS = { d: 86400, h: 3600, m: 60, s: 1 };

/** The length of a duration as the API writes it, such as `2d12h0m0s`. */
export function secondsOf(/** @type {string} */ duration) {
  const parts = [...duration.matchAll(/([\d.]+)([dhms])(?!s)/g)];
  return parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * UNITS[/** @type {keyof typeof UNITS} */ (unit)], 0);
}

/** @returns {[number, keyof typeof UNITS]} */
export function inLargestUnit(/** @type {number} */ seconds) {
  const unit = /** @type {const} */ (['d', 'h', 'm']).find((name) => seconds % UNITS[name] === 0) || 's';
  return [seconds / UNITS[unit], unit];
}

export const UNIT_NAMES = { d: 'day', h: 'hour', m: 'minute', s: 'second' };

/** A retention in words. */
export function keptFor(/** @type {number} */ seconds) {
  const [amount, unit] = inLargestUnit(seconds);
  return seconds ? count(amount, UNIT_NAMES[unit]) : 'ever';
}

/** A forecast time in words. */
export function roughly(/** @type {number} */ seconds) {
  if (seconds > 730 * UNITS.d) return 'over 2 years';
  const unit = /** @type {const} */ (['d', 'h']).find((name) => seconds >= 2 * UNITS[name]) || 'm';
  return count(Math.floor(seconds / UNITS[unit]), UNIT_NAMES[unit]);
}

/** How much footage fits on a camera's disk at the present rate of all cameras. It stands out if that is less than the retention. */
export function diskAllowance(/** @type {Camera} */ { diskAllows, recording, retentionSeconds = 0 }) {
  if (!diskAllows) return null;
  const { seconds, stopsRecording } = diskAllows;
  if (stopsRecording) return h('b.problem', {}, recording === 'stopped' ? 'nothing more' : `only ${roughly(seconds)}, then recording stops`);
  return seconds < retentionSeconds ? h('b.problem', {}, `only ${roughly(seconds)}`) : roughly(seconds);
}

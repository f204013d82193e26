// @ts-check
// Human-readable numbers, times and names.

import { DATE_FORMATS } from '../shared.js';

const NUMBERS = new Intl.NumberFormat('en');

export const number = (/** @type {number} */ value) => NUMBERS.format(value);

/** @type {(value: number, noun: string) => string} */
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? '' : 's'}`;

const rounded = (/** @type {number} */ value) => Number(value.toFixed(value < 10 ? 1 : 0));

/** @type {(value: number, unit: string) => string} */
function scaled(value, unit) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, value)) / 3));
  return `${rounded(value / 1000 ** power)}\u00a0${['', 'k', 'M', 'G', 'T'][power]}${unit}`;
}

export const bitrate = (/** @type {number} */ value) => scaled(value, 'bit/s');
export const bytes = (/** @type {number} */ value) => scaled(value, 'B');
export const milliseconds = (/** @type {number | null} */ value) => (value === null ? '–' : `${rounded(value)}\u00a0ms`);
export const percent = (/** @type {number | null} */ value) => (value === null ? '–' : `${rounded(value)}%`);

/** The local time, with the day unless it is today, and the year unless it is this one. */
export function time(/** @type {string | number} */ at) {
  const [date, now] = [new Date(at), new Date()];
  if (date.getFullYear() !== now.getFullYear()) return DATE_FORMATS.full.format(date);
  const clock = DATE_FORMATS.second.format(date);
  return date.toDateString() === now.toDateString() ? clock : `${DATE_FORMATS.day.format(date)}, ${clock}`;
}

/** @type {(since: string, now: string) => string} */
export function age(since, now) {
  const seconds = Math.max(0, (Date.parse(now) - Date.parse(since)) / 1000);
  const units = Object.entries({ d: 86400, h: 3600, min: 60 });
  const [unit, length] = units.find(([, length]) => seconds >= 2 * length) || ['s', 1];
  return `${Math.floor(seconds / length)}\u00a0${unit}`;
}

/** Turns `rtspSession`, `rtspSource` or `rtspsessions` into `RTSP`. */
export const protocol = (/** @type {string} */ kind) => kind.replace(/(session|conn|source)s?$/i, '').toUpperCase().replace('WEB', 'Web');

/** Formats an API message as a sentence, without the backticks around its names. */
export const sentence = (/** @type {string} */ text) => text.replace(/^./, (first) => first.toUpperCase()).replace(/`/g, '').replace(/([^.])$/, '$1.');

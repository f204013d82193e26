// @ts-check
// Durations and local dates, in milliseconds.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** The value of a `datetime-local` input. */
export function localDate(/** @type {number} */ date) {
  return new Date(date - new Date(date).getTimezoneOffset() * MINUTE).toISOString().slice(0, 19);
}

/** Formats a duration in its two largest units: `1 h 20 min`. */
export function lengthText(/** @type {number} */ length) {
  const rounded = Math.round(length / SECOND) * SECOND;
  const counts = [rounded / DAY, (rounded % DAY) / HOUR, (rounded % HOUR) / MINUTE, (rounded % MINUTE) / SECOND];
  const texts = counts.map((count, at) => (count >= 1 ? `${Math.floor(count)} ${['d', 'h', 'min', 's'][at]}` : ''));
  return texts.slice(texts.findIndex(Boolean)).slice(0, 2).join(' ').trim() || '0 s';
}

/**
 * Parses the value of a `datetime-local` input. When clocks go back, an hour occurs twice. The result is then the one in the
 * same time zone as `watched`, unless only the other is later than `after`.
 * @type {(value: string, watched: number, after?: number) => number}
 */
export function parseLocalDate(value, watched, after = -Infinity) {
  const offset = (/** @type {number} */ date) => new Date(date).getTimezoneOffset() * MINUTE;
  const first = new Date(value).getTime();
  const second = first + offset(first + DAY) - offset(first);
  const isRepeated = second > first && localDate(second) === localDate(first);
  return isRepeated && (offset(second) === offset(watched) || first <= after) ? second : first;
}

// @ts-check
// The events of a camera's day, each with its own picture, and the menu that filters them by label.

/** @import { Child } from '../types.js' */
/** @import { Recordings } from '../shared.js' */
import { thumbnail } from '../cameras/thumbnails.js';
import { menu } from '../cameras/wall.js';
import { DATE_FORMATS } from '../shared.js';
import { h } from '../shell/dom.js';
import { href, refine } from '../shell/route.js';

/** The events that are loaded to find the day's labels, and those of them that are shown. */
const [EVENTS_LOADED, EVENTS_SHOWN] = [500, 48];

/** @typedef {{ id: string, label: string | null, score: number | null, date: string, start: string }} RecordedEvent */
/** @typedef {{ events: RecordedEvent[], hasMore: boolean, labels: string[] }} DayEvents */

/** @type {(recordings: Recordings, day: { start: number, end: number }, label: string) => Promise<DayEvents>} */
export async function loadEvents(recordings, { start, end }, label) {
  const dates = { start: new Date(start).toISOString(), end: new Date(end).toISOString() };
  /** @type {(label: string, limit: number) => Promise<RecordedEvent[]>} */
  const search = async (label, limit) => {
    const response = await recordings.ask('search', { ...dates, label, limit: String(limit) });
    return (await response.json()).items;
  };
  const all = await search('', EVENTS_LOADED);
  const events = label ? await search(label, EVENTS_SHOWN + 1) : all;
  const labels = new Set([...all.map((event) => event.label ?? ''), label]);
  labels.delete('');
  return { events: events.slice(0, EVENTS_SHOWN), hasMore: events.length > EVENTS_SHOWN, labels: [...labels].sort() };
}

/** @type {(path: string, day: DayEvents, label: string) => Child} */
export function labelMenu(path, { labels }, label) {
  if (!labels.length) return null;
  /** @type {[string, string][]} */
  const options = labels.map((one) => [one, one]);
  return menu('Label', [['', 'All events'], ...options], label, (chosen) => refine({ camera: path, label: chosen }));
}

/** @type {(path: string, day: DayEvents) => Child} */
export function eventRow(path, { events, hasMore }) {
  if (!events.length) return null;
  const title = hasMore ? `The last ${EVENTS_SHOWN} events` : 'Events';
  const links = events.map((event) => eventLink(path, event));
  return [h('h3', {}, title), h('div.moments.of-events', {}, links)];
}

/** @type {(path: string, event: RecordedEvent) => Child} */
function eventLink(path, { id, label, score, date, start }) {
  const words = [
    DATE_FORMATS.second.format(Date.parse(date)),
    label,
    score === null ? null : Number(score.toPrecision(2)),
  ];
  const caption = words.filter((word) => word !== null).join(' · ');
  return h('a', { 'data-key': id, href: href('path', { path, at: start }) }, thumbnail(path, date, true), caption);
}

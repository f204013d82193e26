// @ts-check
// One camera's events and hours of a day, each with a picture that leads to its footage.

/** @import { Camera, Child } from '../types.js' */
import { credentials, nodeUrl } from '../shell/api.js';
import { empty, h, panel } from '../shell/dom.js';
import { count } from '../shell/format.js';
import { Loaded } from '../shell/loaded.js';
import { href, refine, route, toQuery } from '../shell/route.js';
import { Recordings } from '../shared.js';
import { thumbnail } from '../cameras/thumbnails.js';
import { titleOf } from '../shell/titles.js';
import { menu } from '../cameras/wall.js';

/** Milliseconds: an hour; between two requests; and from the start of a clip to its event. */
const [HOUR, REFRESH, PRE_ROLL] = [3600000, 30000, 5000];

const EVENTS_SHOWN = 48;

const CLOCK = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium', hourCycle: 'h23' });

/** @typedef {{ start: number, shown: number }} Moment where its footage begins, and the time of its picture */

/** @type {Loaded<{ subject: string, day: string, hours: Moment[], events: Moment[] } | null>} */
const loaded = new Loaded();

export const clearPictures = () => loaded.clear();

/** The local day of a time, as a date field has it. */
const dayOf = (/** @type {number} */ at) => new Date(at - new Date(at).getTimezoneOffset() * 60000).toISOString().slice(0, 10);

/** Without a day, it takes that of the newest footage. @type {(path: string, wanted: string) => Promise<NonNullable<typeof loaded.value>>} */
async function load(path, wanted) {
  const recordings = new Recordings((file) => nodeUrl(`console/playback/${file}${toQuery({ path })}`), credentials);
  const day = Date.parse(wanted) ? wanted : dayOf(((await recordings.newest())?.end ?? Date.now()) - 1);
  const start = new Date(`${day}T00:00`).getTime();
  const interval = { start, end: new Date(start).setHours(24) };
  const [footage] = await Promise.all([recordings.load(interval), recordings.loadEvents(interval)]);
  /** @type {(from: number, to: number, lead: number) => Moment[]} */
  const moment = (from, to, lead) => footage.filter(({ end }) => end > from + 1).slice(0, 1).filter((span) => span.start < to).map((span) => {
    const first = Math.ceil(Math.max(span.start, from));
    return { start: first, shown: first + (Math.min(span.end, to) - first > 2 * lead ? lead : 0) };
  });
  const hours = Array.from({ length: Math.ceil((interval.end - start) / HOUR) }, (_, at) => moment(start + at * HOUR, start + (at + 1) * HOUR, 0));
  const events = recordings.events.flatMap((event) => moment(event.start, event.end, PRE_ROLL));
  return { subject: `${path} ${wanted}`, day, hours: hours.flat().reverse(), events: events.reverse() };
}

/** Shows the camera that the address names, or else the first that is being recorded. @type {(cameras: Camera[]) => Child} */
export function picturePanel(cameras) {
  const { camera: path = (cameras.find(({ kind, recording }) => kind === 'camera' && recording !== 'waiting') ?? cameras[0])?.name, day = '' } = route().parameters;
  if (!path) return null;
  const { value, error } = loaded.use(`${path} ${day} ${Math.floor(performance.now() / REFRESH)}`, () => load(path, day).catch((failure) => {
    // Playback is off, or not permitted.
    if (failure.status === 204) return null;
    throw failure;
  }));
  const found = value?.subject === `${path} ${day}` && value;
  const names = new Set([...cameras.map(({ name }) => name), path]);
  const controls = h('div.buttons', {},
    menu('Camera', [...names].map((name) => [name, titleOf(name)]), path, (camera) => refine({ camera })),
    h('input', { type: 'date', 'aria-label': 'Day', value: found ? found.day : day, onchange: ({ target }) => refine({ camera: path, day: target.value }) }));
  /** @type {(title: string, moments: Moment[]) => Child} */
  const row = (title, moments) => moments.length > 0 && [
    h('h3', {}, title),
    h('div.moments', {}, moments.map(({ start, shown }) => h('a', { 'data-key': start, href: href('path', { path, at: new Date(start).toISOString() }) },
      thumbnail(path, new Date(shown).toISOString()), CLOCK.format(start)))),
  ];
  if (!found) return (value || error || route().parameters.camera) && panel('Pictures', controls, empty(error ? 'The footage cannot be listed.' : value ? 'Loading…' : 'No footage can be shown.'));
  const events = found.events.length > EVENTS_SHOWN ? `The last ${EVENTS_SHOWN} of ${count(found.events.length, 'event')}` : 'Events';
  return panel('Pictures', controls, found.hours.length ? [row(events, found.events.slice(0, EVENTS_SHOWN)), row('Hours', found.hours)] : empty('Nothing was recorded on this day.'));
}

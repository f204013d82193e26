// @ts-check
// One camera's events and hours of a day, each with a picture that leads to its footage.

/** @import { Camera, Child } from '../types.js' */
/** @import { DayEvents } from './events.js' */
import { thumbnail } from '../cameras/thumbnails.js';
import { menu } from '../cameras/wall.js';
import { DATE_FORMATS, Recordings } from '../shared.js';
import { credentials, nodeUrl } from '../shell/api.js';
import { empty, h, panel } from '../shell/dom.js';
import { Loaded } from '../shell/loaded.js';
import { href, refine, route, toQuery } from '../shell/route.js';
import { titleOf } from '../shell/titles.js';
import { eventRow, labelMenu, loadEvents } from './events.js';

/** Milliseconds: an hour; and between two requests for the hours, and for the events. */
const [HOUR, REFRESH, REFRESH_EVENTS] = [3600000, 30000, 3000];

/** @typedef {{ subject: string, day: string, hours: number[] }} DayFootage `hours` has the first recorded time of each */

/** @type {Loaded<(DayEvents & { subject: string })>} */
const events = new Loaded();
let eventRound = { number: 0, due: Infinity };
/** @type {Loaded<DayFootage | null>} */
const loaded = new Loaded();

export function clearPictures() {
  loaded.clear();
  events.clear();
}

const recordingsOf = (/** @type {string} */ path) =>
  new Recordings((file) => nodeUrl(`console/playback/${file}${toQuery({ path })}`), credentials);

/** The local day of a time, as a date field has it. */
const dayOf = (/** @type {number} */ at) =>
  new Date(at - new Date(at).getTimezoneOffset() * 60000).toISOString().slice(0, 10);

function intervalOf(/** @type {string} */ day) {
  const start = new Date(`${day}T00:00`).getTime();
  return { start, end: new Date(start).setHours(24) };
}

/** Without a day, it takes that of the newest footage. @type {(path: string, wanted: string) => Promise<DayFootage>} */
async function load(path, wanted) {
  const recordings = recordingsOf(path);
  const day = Date.parse(wanted) ? wanted : dayOf(((await recordings.newest())?.end ?? Date.now()) - 1);
  const interval = intervalOf(day);
  const footage = await recordings.load(interval);
  const hours = [];
  for (let from = interval.start; from < interval.end; from += HOUR) {
    const span = footage.find(({ end }) => end > from + 1);
    if (span && span.start < from + HOUR) hours.unshift(Math.ceil(Math.max(span.start, from)));
  }
  return { subject: `${path} ${wanted}`, day, hours };
}

/** Only today's events change. @type {(path: string, day: string, label: string) => DayEvents | null} */
function eventsOf(path, day, label) {
  const subject = `${path} ${day} ${label}`;
  const refresh = day === dayOf(Date.now()) ? REFRESH_EVENTS : REFRESH;
  // The pause begins with a response, because a new request would discard a slow one.
  if (performance.now() >= eventRound.due) eventRound = { number: eventRound.number + 1, due: Infinity };
  const { value } = events.use(`${subject} ${eventRound.number}`, async () => {
    try {
      return { ...(await loadEvents(recordingsOf(path), intervalOf(day), label)), subject };
    } finally {
      eventRound.due = performance.now() + refresh;
    }
  });
  return value?.subject === subject ? value : null;
}

/** @type {(path: string, hours: number[]) => Child} */
function hourRow(path, hours) {
  const link = (/** @type {number} */ start) => {
    const at = new Date(start).toISOString();
    return h(
      'a',
      { 'data-key': start, href: href('path', { path, at }) },
      thumbnail(path, at),
      DATE_FORMATS.second.format(start),
    );
  };
  return hours.length > 0 && [h('h3', {}, 'Hours'), h('div.moments', {}, hours.map(link))];
}

/** Shows the camera that the address names, or else the first that is being recorded. @type {(cameras: Camera[]) => Child} */
export function picturePanel(cameras) {
  const {
    camera: path = (cameras.find(({ kind, recording }) => kind === 'camera' && recording !== 'waiting') ?? cameras[0])
      ?.name,
    day = '',
    label = '',
  } = route().parameters;
  if (!path) return null;
  const { value, error } = loaded.use(`${path} ${day} ${Math.floor(performance.now() / REFRESH)}`, () =>
    load(path, day).catch((failure) => {
      // Playback is off, or not permitted.
      if (failure.status === 204) return null;
      throw failure;
    }),
  );
  const found = value?.subject === `${path} ${day}` && value;
  const ofDay = found && eventsOf(path, found.day, label);
  const names = new Set([...cameras.map(({ name }) => name), path]);
  const controls = h(
    'div.buttons',
    {},
    menu(
      'Camera',
      [...names].map((name) => [name, titleOf(name)]),
      path,
      (camera) => refine({ camera, label: '' }),
    ),
    ofDay && labelMenu(path, ofDay, label),
    h('input', {
      type: 'date',
      'aria-label': 'Day',
      value: found ? found.day : day,
      onchange: ({ target }) => refine({ camera: path, day: target.value }),
    }),
  );
  if (!found) {
    if (!value && !error && !route().parameters.camera) return null;
    const pending = value ? 'Loading…' : 'No footage can be shown.';
    return panel('Pictures', controls, empty(error ? 'The footage cannot be listed.' : pending));
  }
  const rows = [ofDay && eventRow(path, ofDay), hourRow(path, found.hours)];
  return panel('Pictures', controls, rows.some(Boolean) ? rows : empty('Nothing was recorded on this day.'));
}

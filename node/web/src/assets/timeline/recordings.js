// @ts-check
// Asks the page's own server about one path's recordings. All dates of the timeline are milliseconds of Unix time.

import { DAY, HOUR, MINUTE, SECOND } from '../common/time.js';

/** @typedef {{ start: number, end: number }} Interval */

/** The intervals in which to search for footage, in order, before all of it is listed. */
const SEARCH_LENGTHS = [HOUR, 31 * DAY];

/** A path whose footage was at most this old at the last request is assumed to be still recording. */
const STILL_RECORDING = 5 * SECOND;

/** A failure whose message is meant for the viewer. */
export class RecordingsError extends Error {
  /**
   * @param {string} message
   * @param {number} [status] 0 if there was no response
   */
  constructor(message, status = 0) {
    super(message);
    this.status = status;
  }

  /** Whether the same request will fail again. */
  get isFinal() { return [204, 400, 401, 403, 415].includes(this.status); }

  /** @param {unknown} error */
  static explain(error) {
    return error instanceof RecordingsError ? error.message : 'The recording cannot be loaded.';
  }
}

export class Recordings {
  /** The footage in all intervals that have been loaded, sorted and disjoint. @type {Interval[]} */
  #known = [];
  /** The events in those intervals, sorted and disjoint. @type {Interval[]} */
  events = [];
  /** The gaps of the last view that have a known cause. @type {(Interval & { reason: string })[]} */
  gaps = [];
  /** The footage that is protected from deletion, if the page knows it. @type {Interval[]} */
  protectedFootage = [];
  /** The node's clock minus the viewer's. */
  #skew = 0;
  /** Whether a response has told the node's time. */
  knowsTime = false;
  /** The time of the last request that reached the present. */
  #checked = 0;
  /** The nodes that did not answer the last request. */
  missingNodes = '';

  /**
   * @param {(route: string) => URL} url
   * @param {() => Record<string, string>} headers the viewer's credentials
   */
  constructor(url, headers) {
    this.url = url;
    this.headers = headers;
  }

  /** The time on the node. */
  now() { return Date.now() + this.#skew; }

  /** The known footage. A recording in progress is extended to the present. */
  get footage() {
    const last = this.#known.at(-1);
    const isGrowing = last && last.end > this.#checked - STILL_RECORDING && this.now() - this.#checked < MINUTE;
    return isGrowing ? [...this.#known.slice(0, -1), { start: last.start, end: this.now() }] : this.#known;
  }

  /**
   * Sends a request with the viewer's credentials.
   * @param {string} route
   * @param {Record<string, string>} parameters
   * @param {AbortSignal} [signal]
   */
  ask(route, parameters, signal) {
    const url = this.url(route);
    // The page's own query may have a session of the live stream, and its choice of audio.
    url.searchParams.delete('session');
    url.searchParams.delete('audio');
    url.searchParams.delete('language');
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
    return Recordings.fetch(url, { headers: this.headers(), signal });
  }

  /**
   * The parameters of `get` for an interval.
   * @param {Interval} interval
   */
  static parameters({ start, end }) {
    return { start: new Date(start).toISOString(), duration: String((Math.floor(end) - Math.floor(start)) / SECOND) };
  }

  /**
   * @param {URL} url
   * @param {RequestInit} options
   */
  static async fetch(url, options) {
    const response = await fetch(url, options).catch((error) => {
      throw options.signal?.aborted ? error : new RecordingsError('The server is not responding.');
    });
    const { status } = response;
    if (status === 200) return response;
    if ([204, 401].includes(status)) throw new RecordingsError('You may not play these recordings.', status);
    const { error = `error ${status}` } = await response.json().catch(() => ({}));
    throw new RecordingsError(`Server message: ${error}.`, status);
  }

  /**
   * Updates what is known about an interval, and returns its footage.
   * @param {Interval} interval
   * @param {AbortSignal} [signal]
   */
  async load({ start, end }, signal) {
    const dates = { start: new Date(start).toISOString(), end: new Date(end).toISOString() };
    const asked = Date.now();
    const response = await this.ask('list', dates, signal);
    // The node read its clock between the request and the response, so correct only what contradicts that.
    const now = Number(response.headers.get('weft-now')) || this.now();
    this.#skew = Math.min(Math.max(this.#skew, now - Date.now()), now - asked);
    this.knowsTime = true;
    this.missingNodes = response.headers.get('weft-missing-nodes') || '';
    const found = Recordings.#within(Recordings.#parse(await response.json()), { start, end });
    const [before, after] = [{ start: -Infinity, end: start }, { start: end, end: Infinity }];
    const kept = [before, after].flatMap((side) => Recordings.#within(this.#known, side));
    this.#known = Recordings.#merge([...kept, ...found]);
    if (end >= now) this.#checked = now;
    return found;
  }

  /**
   * Loads a JPEG image of the keyframe at or before a date.
   * @type {(date: number, width: number, signal: AbortSignal) => Promise<Blob>}
   */
  async snapshot(date, width, signal) {
    return (await this.ask('snapshot.jpg', { start: new Date(date).toISOString(), width: String(width) }, signal)).blob();
  }

  /** Updates the events in an interval. */
  async loadEvents(/** @type {Interval} */ { start, end }) {
    const response = await this.ask('events', { start: new Date(start).toISOString(), end: new Date(end).toISOString() });
    const found = /** @type {number[][]} */ (await response.json()).map(([from, to]) => ({ start: from, end: to }));
    this.events = Recordings.#merge([...this.events.filter((event) => event.end < start || event.start >= end), ...found]);
  }

  /** Replaces the gaps by those in an interval. */
  async loadGaps(/** @type {Interval} */ { start, end }) {
    const response = await this.ask('gaps', { start: new Date(start).toISOString(), end: new Date(end).toISOString() });
    const found = /** @type {[number, number, string][]} */ (await response.json());
    this.gaps = found.map(([from, to, reason]) => ({ start: from, end: to, reason }));
  }

  /** Returns the newest footage, if there is any. */
  async newest() {
    for (const length of [...SEARCH_LENGTHS, this.now()]) {
      const last = (await this.load({ start: this.now() - length, end: this.now() + MINUTE })).at(-1);
      if (last) return last;
    }
    return null;
  }

  /**
   * Returns the first recorded date from `start`, if there is one.
   * @param {number} start
   * @param {AbortSignal} signal
   */
  async next(start, signal) {
    const rest = this.now() - start;
    for (const length of [...SEARCH_LENGTHS, ...(SEARCH_LENGTHS.every((known) => known < rest) ? [rest] : [])]) {
      const [first] = await this.load({ start, end: start + length }, signal);
      if (first) return first.start;
    }
    return null;
  }

  /** @param {{ start: string, duration: number, gaps?: { start: string, duration: number }[] }[]} spans */
  static #parse(spans) {
    return spans.flatMap((span) => {
      const [whole, ...gaps] = [span, ...span.gaps || []].map(({ start, duration }) => (
        { start: Date.parse(start), end: Date.parse(start) + duration * SECOND }));
      const ends = [...gaps.map(({ start }) => start), whole.end];
      return [whole.start, ...gaps.map(({ end }) => end)].map((start, at) => ({ start, end: ends[at] }));
    });
  }

  /** @type {(all: Interval[], bounds: Interval) => Interval[]} */
  static #within(all, bounds) {
    const cut = all.map(({ start, end }) => ({ start: Math.max(start, bounds.start), end: Math.min(end, bounds.end) }));
    return cut.filter(({ start, end }) => start < end);
  }

  /** Joins intervals that touch, allowing for rounding. @param {Interval[]} all */
  static #merge(all) {
    /** @type {Interval[]} */
    const merged = [];
    for (const { start, end } of all.sort((one, other) => one.start - other.start)) {
      const last = merged.at(-1);
      if (last && start <= last.end + 2) last.end = Math.max(last.end, end);
      else merged.push({ start, end });
    }
    return merged;
  }
}

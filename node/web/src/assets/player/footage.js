// @ts-check
// The footage that a player may replay by itself: the recordings if its viewer may play them back, or else the path's
// rewind window. Both have the playlists that the timeline plays. Dates are milliseconds of Unix time.

/** @import { PlayerRequest } from './live.js' */
import { fileBelow } from '../common/requests.js';
import { Recordings, RecordingsError } from '../timeline/recordings.js';

export class PlayerFootage extends Recordings {
  /** Whether the viewer may play back the recordings. Null while that is unknown. @type {boolean | null} */
  mayPlayBack = null;
  /** The path's `readerRewind`. Null while that is unknown. @type {number | null} */
  length = null;
  /** Whether a show was on at the last request. */
  isLive = false;
  /** The session for the last show. It outlasts that, so a viewer who is behind can finish it. @type {Show | null} */
  #show = null;
  /** The node's clock minus the viewer's. */
  #skew = 0;

  /**
   * @typedef {{ start: number, query: string }} Show
   * @param {() => Pick<PlayerRequest, 'source' | 'headers'>} request
   */
  constructor(request) {
    super(
      (route) => fileBelow(request().source, `~playback/${route}`),
      () => request().headers,
    );
    this.request = request;
  }

  now() {
    return this.mayPlayBack ? super.now() : Date.now() + this.#skew;
  }

  /** The oldest date of the window, if there has been a show. */
  get windowStart() {
    return this.#show && Math.max(this.#show.start, this.now() - (this.length ?? 0));
  }

  /** Asks for the window, with the viewer's present credentials. @param {AbortSignal} [signal] */
  async loadWindow(signal) {
    const { source, headers } = this.request();
    try {
      const response = await Recordings.fetch(fileBelow(source, '~rewind/window'), { headers, signal });
      const { now, length, show } = await response.json();
      this.#skew = now - Date.now();
      this.length = length;
      this.isLive = show !== null;
      this.#show = show ?? this.#show;
    } catch (error) {
      // A node of 0.5.0 takes the route for an invalid path, and a proxy may not pass it.
      const isOff = error instanceof RecordingsError && [204, 400, 404].includes(error.status);
      if (!isOff) throw error;
      this.length = 0;
      this.isLive = false;
      this.#show = null;
    }
  }

  /** @type {Recordings['ask']} */
  async ask(route, parameters, signal) {
    if (route !== 'get') return super.ask(route, parameters, signal);
    this.mayPlayBack ??= await this.#checkPlayback(signal);
    if (this.mayPlayBack) return super.ask(route, parameters, signal);

    // Each playlist gets a new session if it can, because the JWT of the last one may expire.
    await this.loadWindow(signal).catch((error) => {
      if (!this.#show) throw error;
    });
    if (!this.#show) throw new RecordingsError('This time cannot be played.', this.mayPlayBack === null ? 0 : 403);
    const { source, headers } = this.request();
    const url = fileBelow(source, '~rewind/get');
    url.search = `${this.#show.query}&${new URLSearchParams(parameters)}`;
    return Recordings.fetch(url, { headers, signal });
  }

  /** @type {Recordings['next']} */
  async next(start, signal) {
    if (this.mayPlayBack) return super.next(start, signal);
    return this.isLive && start < this.now() ? Math.max(start, this.windowStart ?? start) : null;
  }

  /** Returns null if the server cannot tell now. @param {AbortSignal} [signal] */
  async #checkPlayback(signal) {
    try {
      await this.load({ start: this.now(), end: this.now() + 1 }, signal);
      return true;
    } catch (error) {
      return error instanceof RecordingsError && (error.isFinal || error.status === 404) ? false : null;
    }
  }
}

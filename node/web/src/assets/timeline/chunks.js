// @ts-check
// Finds the chunks of recordings from a date on. A playlist's cost grows with its interval, so each covers one window.

/** @import { Interval } from './recordings.js' */
import { offeredLanguages } from '../common/languages.js';
import { MINUTE, SECOND } from '../common/time.js';
import { delay } from '../common/waiting.js';
import { Recordings, RecordingsError } from './recordings.js';

/**
 * @typedef {object} RecordedChunk
 * @property {URL} url
 * @property {URL | null} map its initialization segment; null for MPEG-TS
 * @property {number} start
 * @property {number} end
 * @property {number} zero the date of timestamp zero in its media
 * @property {string[]} languages those of its window's audio, if there is a choice
 */

/** From this rate on, only keyframes are loaded, because neither link nor decoder would keep up. */
export const KEYFRAME_RATE = 8;

export const WINDOW_LENGTH = MINUTE;

/** A playlist that has not grown for this long has no publisher. Its last chunk appears after 15 s. */
const GROWTH_TIMEOUT = 20 * SECOND;

/** The media playlist of an interval. */
export class RecordedWindow {
  /** @type {RecordedChunk[]} */
  chunks = [];
  hasEnded = false;
  /** @type {string[]} */
  languages = [];

  /**
   * @param {URL} url
   * @param {Interval} interval
   * @param {string} wantedLanguage
   */
  constructor(url, interval, wantedLanguage) {
    this.wantedLanguage = wantedLanguage;
    this.url = url;
    this.interval = interval;
  }

  /**
   * Opens the first window with footage from `start` on. Returns null if there is none.
   * @param {Recordings} recordings
   * @param {number} start
   * @param {(start: number) => number} endOf
   * @param {string} wantedLanguage
   * @param {AbortSignal} signal
   * @returns {Promise<RecordedWindow | null>}
   */
  static async open(recordings, start, endOf, wantedLanguage, signal) {
    const interval = { start, end: endOf(start) };
    try {
      // With `language`, even an empty one, the chunks have the video and one audio track.
      const parameters = { ...Recordings.parameters(interval), format: 'hls', audio: 'aac', language: wantedLanguage };
      const response = await recordings.ask('get', parameters, signal);
      const target = (await response.text()).trim().split('\n').pop() || '';
      const opened = new RecordedWindow(new URL(target, response.url), interval, wantedLanguage);
      opened.languages = offeredLanguages(response.headers.get('weft-languages')?.split(/,\s*/) ?? []);
      await opened.reload(signal);
      return opened;
    } catch (error) {
      // While a node is down, an interval without footage gets 503.
      if (!(error instanceof RecordingsError && [404, 503].includes(error.status))) throw error;
      const next = await recordings.next(start, signal);
      if (next !== null && next < interval.end && error.status === 503) throw error;
      return next === null ? null : RecordedWindow.open(recordings, Math.max(next, interval.end), endOf, wantedLanguage, signal);
    }
  }

  /** @param {AbortSignal} signal */
  async reload(signal) {
    const text = await (await Recordings.fetch(this.url, { signal })).text();
    [this.chunks, this.hasEnded] = [[], text.includes('#EXT-X-ENDLIST')];
    let [map, length] = [/** @type {URL | null} */ (null), 0];
    for (const line of text.split('\n')) {
      if (line.startsWith('#EXT-X-MAP:')) map = new URL(line.split('"')[1], this.url);
      else if (line.startsWith('#EXTINF:')) length = parseFloat(line.slice('#EXTINF:'.length)) * SECOND;
      else if (line && !line.startsWith('#')) {
        // The text form of `Chunk` in proto/src/recording/chunk.rs dates the media without parsing it.
        const url = new URL(line, this.url);
        const [file, , , from, , shift] = (url.searchParams.get('chunk') || '').split('_').map((it) => Number(it) / 1000);
        this.chunks.push({ url, map, start: file + from, end: file + from + length, zero: file - shift, languages: this.languages });
      }
    }
  }

  /**
   * Yields the chunks of this window and the following ones, up to the end of the recordings.
   * @param {Recordings} recordings
   * @param {AbortSignal} signal
   */
  async* follow(recordings, signal) {
    /** @type {RecordedWindow | null} */
    let current = this;
    let [front, grown] = [this.interval.start, performance.now()];
    while (current) {
      for (const chunk of current.chunks) {
        // Adjacent windows share a chunk.
        if (chunk.end <= front + 1) continue;
        yield chunk;
        [front, grown] = [chunk.end, performance.now()];
      }
      if (current.hasEnded) {
        const start = Math.max(front + 1, current.interval.end);
        current = await RecordedWindow.open(recordings, start, (from) => from + WINDOW_LENGTH, this.wantedLanguage, signal);
      } else {
        if (performance.now() - grown > GROWTH_TIMEOUT) return;
        await delay(SECOND, signal);
        await current.reload(signal);
      }
    }
  }
}

/** @typedef {RecordedChunk & { media: () => Promise<Uint8Array<ArrayBuffer>> }} LoadingChunk */

/** @type {(url: URL, signal: AbortSignal) => Promise<Uint8Array<ArrayBuffer>>} */
export const loadBytes = async (url, signal) => new Uint8Array(await (await Recordings.fetch(url, { signal })).arrayBuffer());

/** Browsers open six connections to a host, and the page needs some. */
const CHUNKS_AHEAD_MAX = 4;

/**
 * Passes chunks on. Fast playback needs several each second, and one from a distant node takes several round
 * trips, so their media is requested ahead. At normal speed, the first has the link to itself.
 * @param {AsyncGenerator<RecordedChunk, void>} chunks
 * @param {() => number} rate
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<LoadingChunk, void>}
 */
export async function* loadAhead(chunks, rate, signal) {
  let aheadMin = 1;
  const ahead = () => Math.min(Math.max(rate(), aheadMin), CHUNKS_AHEAD_MAX);
  const request = async () => {
    const { value: chunk } = await chunks.next();
    if (!chunk) return null;
    const url = new URL(chunk.url);
    if (rate() >= KEYFRAME_RATE) url.pathname = url.pathname.replace(/chunk\.mp4$/, 'keyframes.mp4');
    const early = chunk.map && ahead() > 1 ? loadBytes(url, signal) : null;
    early?.catch(() => {});
    return { ...chunk, media: () => early || loadBytes(url, signal) };
  };
  /** @type {ReturnType<typeof request>[]} */
  const pending = [];
  for (;;) {
    while (pending.length < ahead()) {
      pending.push(request());
      // The failure is reported when the chunk has its turn.
      pending[pending.length - 1].catch(() => {});
    }
    const chunk = await pending.shift();
    if (!chunk) return;
    yield chunk;
    aheadMin = 2;
  }
}

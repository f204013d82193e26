// @ts-check
// Plays recordings from a date on. With Media Source Extensions, media time is the date minus a constant, so windows
// join without a seam and gaps are holes to jump over. MPEG-TS, and browsers without MSE, use native HLS.

/** @import { Described } from '../common/mp4.js' */
/** @import { TransportHost } from '../player/attempt.js' */
/** @import { WeftPlayer } from '../player/element.js' */
/** @import { LoadingChunk } from './chunks.js' */
/** @import { Recordings } from './recordings.js' */
import { codecName, isVideo, isVideoName, kindsOf, missing } from '../common/codecs.js';
import { blank, describeTracks, tracksWithSamples } from '../common/mp4.js';
import { DAY, MINUTE, SECOND } from '../common/time.js';
import { Trouble } from '../common/trouble.js';
import { childOf, delay, every, nextEvent } from '../common/waiting.js';
import { Feeder, bufferedRanges, canFeed, hasMse, openSource } from '../player/mse.js';
import { afterHole } from '../player/steering.js';
import { KEYFRAME_RATE, RecordedWindow, WINDOW_LENGTH, loadAhead, loadBytes } from './chunks.js';
import { RecordingsError } from './recordings.js';

/** Media to keep ahead of the position. */
const REPLAY_AHEAD = 12 * SECOND;

/** Recordings lag behind the stream, so a seek this close to the present goes live. */
export const LIVE_WITHIN = 5 * SECOND;

export const REPLAY_RATES = [1, 2, 4, 8, 16];

/** How long before a gap playback of keyframes may stall. */
const KEYFRAMES_HELD_BACK = 40 * SECOND;

/** A native player stops briefly between windows, so they are longer. */
const NATIVE_WINDOW_LENGTH = 5 * MINUTE;

export class Replay {
  /** The position while no media is loaded. */
  #target = 0;
  /** The date of a media time in seconds, once media is loaded. @type {((time: number) => number) | null} */
  #dateAt = null;
  /** The date of media time zero, with MSE. */
  #origin = NaN;
  rate = 1;
  isActive = false;
  /** Whether the last footage had video that this browser cannot play. */
  lacksDecoder = false;

  /**
   * @param {Recordings} recordings
   * @param {WeftPlayer} player
   */
  constructor(recordings, player) {
    this.recordings = recordings;
    this.player = player;
    this.video = player.video;
  }

  /** The date of the frame that is shown, or about to be. */
  get date() {
    return this.#dateAt && this.video.readyState > 0 ? this.#dateAt(this.video.currentTime) : this.#target;
  }

  /** Whether the frame for the last seek has yet to appear. */
  get isSeeking() { return this.isActive && !this.player.trouble && (this.video.seeking || this.video.readyState < 2); }

  /** @param {number} date */
  seek(date) {
    const { video } = this;
    const time = (date - this.#origin) / SECOND;
    this.isActive = true;
    if (bufferedRanges(video).some(({ start, end }) => time >= start && time < end - 0.5) && !video.ended) video.currentTime = time;
    else this.#restart(date);
  }

  #restart(/** @type {number} */ date) {
    this.#moveTo(date);
    this.player.playRecording((host) => this.#play(host));
  }

  /** Sets the position, which no longer follows the video. */
  #moveTo(/** @type {number} */ date) {
    this.#target = date;
    this.#dateAt = null;
    this.#origin = NaN;
  }

  stop() {
    if (!this.isActive) return;
    this.isActive = false;
    this.setRate(1);
    this.player.playRecording(null);
  }

  setRate(/** @type {number} */ rate) {
    const reloads = this.isActive && (rate >= KEYFRAME_RATE) !== (this.rate >= KEYFRAME_RATE);
    this.rate = rate;
    // Loading a source resets the rate to the default.
    this.video.defaultPlaybackRate = this.video.playbackRate = rate;
    if (reloads) this.#restart(this.date);
  }

  /** The player's transport. It plays until the recordings end. */
  async #play(/** @type {TransportHost} */ host) {
    host.report({ date: (time) => this.#dateAt?.(time) ?? null });
    // The next attempt continues here, but damaged media would fail again at the same place.
    host.signal.addEventListener('abort', () => this.#moveTo(this.date + (this.video.error ? 2 * SECOND : 0)));
    for (;;) {
      const source = childOf(host.signal);
      const next = await this.#playFrom(this.#target, { ...host, signal: source.signal }).catch((error) => {
        if (error instanceof Trouble) throw error;
        const final = error instanceof RecordingsError && error.isFinal;
        throw new Trouble(RecordingsError.explain(error).replace(/\.$/, ''), { final, more: final ? '' : 'Trying again…' });
      });
      host.signal.throwIfAborted();
      if (next === null) throw new Trouble('Nothing is recorded after this time', { final: true });
      source.abort();
      this.#moveTo(next);
    }
  }

  /**
   * Plays as far as one media source can. Returns the date at which to continue, or null at the end.
   * @param {number} date
   * @param {TransportHost} host
   */
  async #playFrom(date, host) {
    const { signal } = host;
    const first = await RecordedWindow.open(this.recordings, date, (start) => start + WINDOW_LENGTH, this.player.wantedLanguage, signal);
    if (!first) return null;
    const chunks = loadAhead(first.follow(this.recordings, signal), () => this.rate, signal);
    const { value: chunk } = await chunks.next();
    if (!chunk) return null;
    signal.throwIfAborted();
    this.#target = Math.max(date, chunk.start);
    return chunk.map && hasMse() ? this.#feed(chunk, chunks, host) : this.#playNatively(host);
  }

  /**
   * @param {LoadingChunk} first
   * @param {AsyncGenerator<LoadingChunk, void>} chunks
   * @param {TransportHost} host
   */
  async #feed(first, chunks, host) {
    const { video, signal } = host;
    const source = await openSource(host, (366 * DAY) / SECOND);
    every(100, signal, () => this.#skipGap());
    // Audio may begin before the first frame, and media time cannot be negative.
    const origin = first.start - MINUTE;
    /** @type {Feeder | undefined} */
    let feeder;
    let [map, init, families] = [/** @type {URL | null} */ (null), new Uint8Array(), ''];
    /** @type {LoadingChunk | void} */
    let chunk = first;
    for (; chunk; chunk = (await chunks.next()).value) {
      if (!chunk.map) break;
      const [newInit, media] = await Promise.all([chunk.map.href !== map?.href && loadBytes(chunk.map, signal), chunk.media()]);
      signal.throwIfAborted();
      [map, init] = [chunk.map, newInit || init];
      const { codecs, unplayable, leftOut, ...tracks } = this.#playable(init, tracksWithSamples(media));
      // Decoders cannot change to other codecs or tracks.
      if (feeder && tracks.families !== families) break;
      this.lacksDecoder = unplayable.some(isVideoName);
      if (!codecs.length) {
        throw new RecordingsError(unplayable.length ? `This browser cannot play ${missing(unplayable)}.` : 'This recording has no video: choose a lower speed.', 415);
      }
      families = tracks.families;
      if (newInit) {
        host.report({ ...kindsOf(codecs), leftOut: unplayable, languages: chunk.languages });
        feeder?.changeCodecs(codecs);
        feeder ??= new Feeder(source, codecs, signal);
        const kept = newInit.slice();
        blank(kept, leftOut);
        await feeder.append(kept, video.currentTime);
      }
      if (!feeder) break;
      if (chunk === first) {
        video.currentTime = (this.#target - origin) / SECOND;
        [this.#origin, this.#dateAt] = [origin, (time) => origin + time * SECOND];
      }
      // File dates jitter against the stream's timestamps, and following that would be audible.
      const offset = (chunk.zero - origin) / SECOND;
      if (Math.abs(offset - feeder.buffer.timestampOffset) > 0.05) feeder.buffer.timestampOffset = offset;
      host.data?.readMp4(media, feeder.buffer.timestampOffset);
      blank(media, leftOut);
      await feeder.append(media, video.currentTime);
      this.#skipGap();
      while (chunk.end - this.date > REPLAY_AHEAD * Math.max(this.rate / 2, 1)) await delay(200, signal);
    }
    source.endOfStream();
    if (!video.ended) await nextEvent(video, 'ended', signal);
    return chunk ? Math.max(chunk.start, this.date) + 1 : null;
  }

  /**
   * Sorts the tracks of an initialization segment by whether this browser can play them. It would wait for audio that a
   * camera has stopped sending, so that is left out too.
   * @param {Uint8Array} init
   * @param {Set<number>} present the tracks that have samples
   */
  #playable(init, present) {
    const tracks = describeTracks(init);
    const unplayable = tracks.filter(({ codec }) => !canFeed(codec));
    const video = tracks.find(({ codec }) => isVideo(codec));
    const isSilent = (/** @type {Described} */ { id }) => video !== undefined && !unplayable.includes(video) && !present.has(id);
    const played = tracks.filter((track) => !unplayable.includes(track) && (track === video || (this.rate < KEYFRAME_RATE && !isSilent(track))));
    return {
      codecs: played.map(({ codec }) => codec),
      unplayable: unplayable.map(({ codec }) => codecName(codec)),
      families: played.map(({ id, codec }) => `${id} ${codec.split('.')[0]}`).join(),
      leftOut: tracks.filter((track) => !played.includes(track)).map(({ id }) => id),
    };
  }

  #skipGap() {
    const { video } = this;
    const hasStalled = !video.paused && !video.seeking && video.readyState < 3;
    // The decoder holds its last frames back until more follow. With only keyframes, those are many seconds.
    const heldBack = this.rate >= KEYFRAME_RATE && video.played.length ? KEYFRAMES_HELD_BACK / SECOND : 0.3;
    const next = afterHole(bufferedRanges(video), video.currentTime, hasStalled ? heldBack : 0);
    if (next !== null) video.currentTime = next;
  }

  /** Plays one window that is complete. @param {TransportHost} host */
  async #playNatively({ video, signal, keepFrame, report }) {
    const { recordings } = this;
    if (!video.canPlayType('application/vnd.apple.mpegurl')) {
      throw new RecordingsError('This browser cannot play recordings in this format.', 415);
    }
    const endOf = (/** @type {number} */ start) => (
      Math.max(start + SECOND, Math.min(start + NATIVE_WINDOW_LENGTH, recordings.now() - 5 * SECOND)));
    const opened = await RecordedWindow.open(recordings, this.#target, endOf, this.player.wantedLanguage, signal);
    if (!opened?.chunks.length) return null;
    const { chunks, url, languages } = opened;
    report({ languages });
    keepFrame();
    video.src = url.href;
    await nextEvent(video, 'loadedmetadata', signal);
    video.currentTime = Math.max(this.#target - chunks[0].start, 0) / SECOND;
    this.#dateAt = (time) => {
      let rest = time * SECOND;
      for (const { start, end } of chunks) {
        if (rest < end - start) return start + rest;
        rest -= end - start;
      }
      return chunks[chunks.length - 1].end;
    };
    await nextEvent(video, 'ended', signal);
    return chunks[chunks.length - 1].end + 1;
  }
}

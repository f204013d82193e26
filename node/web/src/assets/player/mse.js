// @ts-check
// Feeds fragmented MP4 to a video element through Media Source Extensions, for WebSocket, HLS and recordings.

/** @import { TransportHost } from './attempt.js' */
/** @import { MediaRange } from './steering.js' */
import { mediaType } from '../common/codecs.js';
import { Trouble } from '../common/trouble.js';
import { nextEvent, unlessAborted } from '../common/waiting.js';

/** Seconds of played media that stay buffered. It must exceed a group, or the frames being played would be removed too. */
const HISTORY = 30;

/** iPhones have only the managed variant. */
const sourceClass = () => window.MediaSource || window.ManagedMediaSource;

export const hasMse = () => Boolean(sourceClass());

export const canFeed = (/** @type {string} */ codec) => hasMse() && sourceClass().isTypeSupported(mediaType([codec.toLowerCase()]));

/** @type {(media: { buffered: TimeRanges }) => MediaRange[]} */
export const bufferedRanges = ({ buffered }) => Array.from({ length: buffered.length }, (_, at) => ({ start: buffered.start(at), end: buffered.end(at) }));

/**
 * Gives the video a new source. Safari pauses at the end of its buffer unless the duration lies beyond it.
 * @param {Pick<TransportHost, 'video' | 'signal' | 'keepFrame'>} host
 */
export async function openSource({ video, signal, keepFrame }, duration = Infinity) {
  signal.throwIfAborted();
  const source = new (sourceClass())();
  const url = URL.createObjectURL(source);
  signal.addEventListener('abort', () => URL.revokeObjectURL(url));
  keepFrame();
  // ManagedMediaSource requires either an AirPlay alternative or remote playback to be disabled.
  video.disableRemotePlayback = !window.MediaSource;
  video.src = url;
  await nextEvent(source, 'sourceopen', signal);
  source.duration = duration;
  return source;
}

/** Feeds one source buffer. Each call must have finished before the next. */
export class Feeder {
  /**
   * @param {MediaSource} source all its feeders must exist before the first append
   * @param {string[]} codecs
   * @param {AbortSignal} signal
   */
  constructor(source, codecs, signal) {
    this.buffer = source.addSourceBuffer(mediaType(codecs));
    this.signal = signal;
  }

  /** The end of the buffered media, in seconds. */
  get end() { return bufferedRanges(this.buffer).pop()?.end ?? 0; }

  /** Announces the codecs of the next initialization segment. */
  changeCodecs(/** @type {string[]} */ codecs) {
    this.buffer.changeType(mediaType(codecs));
  }

  /**
   * Appends media, after removing what lies far behind `position`.
   * @param {Uint8Array<ArrayBuffer>} bytes
   */
  async append(bytes, position = this.end) {
    const [oldest] = bufferedRanges(this.buffer);
    if (oldest && position - oldest.start > 2 * HISTORY) await this.#update(() => this.buffer.remove(0, position - HISTORY));
    await this.#update(() => this.buffer.appendBuffer(bytes));
  }

  async #update(/** @type {() => void} */ begin) {
    await unlessAborted(new Promise((done, fail) => {
      Object.assign(this.buffer, { onupdateend: done, onerror: fail });
      begin();
    }).catch(() => { throw Trouble.of('undecodable'); }), this.signal);
  }
}

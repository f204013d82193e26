// @ts-check
// Hands the page each message of timed data when its frame is shown, and shows captions.

/** @import { WeftMessage } from '../weft-player.js' */
import { eventBoxes } from '../common/mp4.js';
import { every } from '../common/waiting.js';
import { clearCaptions, showCaption } from './captions.js';
import { FrameDates, MessageSchedule, parseDate } from './schedule.js';

/** Milliseconds without a frame after which messages go by the video's clock. A hidden page and audio have no frames. */
const FRAME_WAIT = 250;

/** Seconds for which a message dates the frames around it. Later, the server may have corrected its dates. */
const MESSAGE_DATE_SECONDS = 10;

const RTP_RATE = 90000;

/**
 * @typedef {object} DataHost
 * @property {AbortSignal} signal
 * @property {boolean} isRecording
 * @property {(time: number) => number | null} playlistDate the date that a playlist gives a time of the video
 *
 * @typedef {(frameTime?: number) => number | null} StreamClock the time that a `MediaStream` shows, given that of its frame if any
 */

/** The timed data of one attempt. */
export class TimedData {
  /** The date of the frame that is shown, in milliseconds. @type {number | null} */
  frameDate = null;
  /** The messages that came within the media. */
  #byTime = new MessageSchedule();
  /** Those that came beside it, and so have no time of the stream. */
  #byDate = new MessageSchedule();
  /** The dates that the server has told for frames, over all live transports but HLS. */
  #toldDates = new FrameDates();
  #messageDates = new FrameDates();
  /** The last RTP timestamp, and its value without wrapping. @type {{ wrapped: number, ticks: number } | null} */
  #rtp = null;
  /** @type {StreamClock | null} */
  #streamClock = null;

  /**
   * @param {HTMLVideoElement} video
   * @param {DataHost} attempt
   * @param {(message: WeftMessage) => void} onMessage
   */
  constructor(video, { signal, isRecording, playlistDate }, onMessage) {
    let frameAt = -Infinity;
    const deliver = (/** @type {WeftMessage} */ message) => {
      showCaption(video, message);
      onMessage(message);
    };
    const show = (/** @type {number | null} */ time) => {
      if (time === null) return;
      this.frameDate =
        this.#toldDates.at(time) ?? this.#messageDates.at(time, MESSAGE_DATE_SECONDS) ?? playlistDate(time);
      this.#byTime.take(time).forEach(deliver);
      if (this.frameDate !== null) this.#byDate.take(this.frameDate / 1000).forEach(deliver);
    };
    /** @type {VideoFrameRequestCallback} */
    const onFrame = (now, { mediaTime, rtpTimestamp }) => {
      if (signal.aborted) return;
      video.requestVideoFrameCallback(onFrame);
      frameAt = now;
      if (!video.srcObject) show(mediaTime);
      else if (this.#streamClock) show(this.#streamClock(mediaTime));
      else if (rtpTimestamp !== undefined) show(this.#rtpSeconds(rtpTimestamp));
    };
    video.requestVideoFrameCallback?.(onFrame);
    every(FRAME_WAIT / 2, signal, () => {
      if (performance.now() - frameAt < FRAME_WAIT || video.paused || video.readyState < 3) return;
      if (!video.srcObject) show(video.currentTime);
      else if (this.#streamClock) show(this.#streamClock());
      else if (document.hidden || !video.videoWidth) this.#byDate.take(Number.MAX_VALUE).forEach(deliver);
    });
    const seek = () => {
      this.#byTime.seek(video.currentTime);
      clearCaptions(video);
    };
    if (isRecording) video.addEventListener('seeking', seek, { signal });
    signal.addEventListener('abort', () => clearCaptions(video));
  }

  /** Takes the `emsg` boxes of media whose times are shifted by `offset`. */
  readMp4(/** @type {Uint8Array} */ bytes, offset = 0) {
    for (const { scheme, time, text } of eventBoxes(bytes)) {
      if (scheme === 'urn:weft:date') this.addDate(time + offset, text());
      else if (scheme === 'urn:weft:data') this.addMessage(time + offset, JSON.parse(text()));
    }
  }

  /** @type {(time: number, date: string) => void} */
  addDate(time, date) {
    this.#toldDates.add(time, parseDate(date));
  }

  /** @type {(time: number, message: WeftMessage) => void} */
  addMessage(time, message) {
    this.#byTime.add(time, message);
    this.#messageDates.add(time, parseDate(message.date));
  }

  /** For a transport that decodes by itself. */
  followStream(/** @type {StreamClock} */ clock) {
    this.#streamClock = clock;
  }

  /** Takes a line of the WebRTC channel `data`, or of `data.sse`. */
  readLine(/** @type {string} */ text) {
    const line = JSON.parse(text);
    if ('rtpTimestamp' in line) this.#toldDates.add(this.#rtpSeconds(line.rtpTimestamp), parseDate(line.date));
    else this.#byDate.add(parseDate(line.date) / 1000, line);
  }

  #rtpSeconds(/** @type {number} */ wrapped) {
    const ticks = this.#rtp ? this.#rtp.ticks + ((wrapped - this.#rtp.wrapped) | 0) : wrapped;
    this.#rtp = { wrapped, ticks };
    return ticks / RTP_RATE;
  }
}

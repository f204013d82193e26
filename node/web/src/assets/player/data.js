// @ts-check
// Hands the page each message of timed data when its frame is shown, and shows captions.

/** @import { WeftMessage } from '../weft-player.js' */
import { eventBoxes } from '../common/mp4.js';
import { every } from '../common/waiting.js';
import { MessageSchedule, parseDate } from './schedule.js';

/** Milliseconds without a frame after which messages go by the video's clock. A hidden page and audio have no frames. */
const FRAME_WAIT = 250;

/** Seconds for which a caption without a duration stays, unless another follows. */
const CAPTION_SECONDS = 4;

const RTP_RATE = 90000;

/** The timed data of one attempt. */
export class TimedData {
  /** The date of the frame that is shown, in milliseconds. @type {number | null} */
  frameDate = null;
  #schedule = new MessageSchedule();
  /** Whether the server tells the dates of frames. Otherwise those of messages serve. */
  #hasFrameDates = false;
  /** The last RTP timestamp, and its value without wrapping. @type {{ wrapped: number, ticks: number } | null} */
  #rtp = null;
  /** Over WebRTC, messages go by their dates, because they have no time of the stream. */
  #byDate = new MessageSchedule();

  /**
   * @param {HTMLVideoElement} video
   * @param {{ signal: AbortSignal, isRecording: boolean, roughDate: () => number | null }} attempt
   * @param {(message: WeftMessage) => void} deliver
   */
  constructor(video, { signal, isRecording, roughDate }, deliver) {
    let frameAt = -Infinity;
    const show = (/** @type {number | null} */ time) => {
      this.frameDate = (time === null ? null : this.#schedule.dateAt(time)) ?? roughDate();
      const due = video.srcObject
        ? this.#byDate.take((this.frameDate ?? -Infinity) / 1000)
        : this.#schedule.take(time ?? 0);
      for (const message of due) {
        if (message.name === 'captions') showCaption(video, message);
        deliver(message);
      }
    };
    /** @type {VideoFrameRequestCallback} */
    const onFrame = (now, { mediaTime, rtpTimestamp }) => {
      if (signal.aborted) return;
      video.requestVideoFrameCallback(onFrame);
      frameAt = now;
      if (video.srcObject) show(rtpTimestamp === undefined ? null : this.#rtpSeconds(rtpTimestamp));
      else show(mediaTime);
    };
    video.requestVideoFrameCallback?.(onFrame);
    every(FRAME_WAIT / 2, signal, () => {
      if (performance.now() - frameAt < FRAME_WAIT || video.paused || video.readyState < 3) return;
      if (!video.srcObject) show(video.currentTime);
      else if (document.hidden || !video.videoWidth) this.#byDate.take(Number.MAX_VALUE).forEach(deliver);
    });
    if (isRecording) video.addEventListener('seeking', () => this.#schedule.seek(video.currentTime), { signal });
    signal.addEventListener('abort', () => {
      for (const track of video.textTracks) endCaptions(track);
    });
  }

  /** Takes the `emsg` boxes of media whose times are shifted by `offset`. */
  readMp4(/** @type {Uint8Array} */ bytes, offset = 0) {
    for (const { scheme, time, text } of eventBoxes(bytes)) {
      if (scheme === 'urn:weft:date') {
        this.#hasFrameDates = true;
        this.#schedule.addDate(time + offset, parseDate(text()));
      } else if (scheme === 'urn:weft:data') {
        const message = JSON.parse(text());
        this.#schedule.add(time + offset, message);
        if (!this.#hasFrameDates) this.#schedule.addDate(time + offset, parseDate(message.date));
      }
    }
  }

  /** Takes a line of the WebRTC channel `data`. */
  readChannel(/** @type {string} */ text) {
    const line = JSON.parse(text);
    if ('rtpTimestamp' in line) this.#schedule.addDate(this.#rtpSeconds(line.rtpTimestamp), parseDate(line.date));
    else this.#byDate.add(parseDate(line.date) / 1000, line);
  }

  #rtpSeconds(/** @type {number} */ wrapped) {
    const ticks = this.#rtp ? this.#rtp.ticks + ((wrapped - this.#rtp.wrapped) | 0) : wrapped;
    this.#rtp = { wrapped, ticks };
    return ticks / RTP_RATE;
  }
}

/** Each language has a text track. The first one is shown. */
function showCaption(
  /** @type {HTMLVideoElement} */ video,
  /** @type {WeftMessage} */ { data, language = '', duration = CAPTION_SECONDS },
) {
  let track = [...video.textTracks].find((one) => one.language === language);
  if (!track) {
    track = video.addTextTrack('captions', language || 'Captions', language);
    track.mode = video.textTracks.length === 1 ? 'showing' : 'hidden';
  }
  endCaptions(track);
  // The text of a cue is markup.
  const text = String(data).replace(/&/g, '&amp;').replace(/</g, '&lt;');
  if (text) track.addCue(new VTTCue(video.currentTime, video.currentTime + duration, text));
}

function endCaptions(/** @type {TextTrack} */ track) {
  for (const cue of [...(track.cues ?? [])]) track.removeCue(cue);
}

// @ts-check
// Runs one transport on one video until it fails, and watches its frames.

/** @import { Display } from './display.js' */
import { codecName, isVideoName } from '../common/codecs.js';
import { Trouble } from '../common/trouble.js';
import { every } from '../common/waiting.js';
import { TimedData } from './data.js';
import { FrameProgress } from './progress.js';

/**
 * @typedef {object} TransportHost what a transport gets
 * @property {HTMLVideoElement} video
 * @property {AbortSignal} signal ends the attempt
 * @property {() => void} keepFrame to be called before the video's source changes
 * @property {(codecs: string[]) => void} leaveOut reports the codecs that will not be played, while others are
 * @property {(facts: StreamFacts) => void} report
 * @property {TimedData | null} data takes timed data, if the page wants it
 *
 * @typedef {object} StreamFacts what a transport knows about the stream that it plays
 * @property {boolean} [hasVideo]
 * @property {boolean} [hasAudio]
 * @property {string[]} [leftOut] the names of codecs
 * @property {() => number} [frames] counts the frames of a `MediaStream`, whose time runs on without them
 * @property {(time: number) => number | null} [date] the date of a time of the video
 * @property {string[]} [languages] those of the audio, if there is a choice
 * @property {HTMLSelectElement} [menu] the choice of quality
 * @property {object} [session] the protocol's own state, for diagnosis
 *
 * @typedef {object} AttemptOptions
 * @property {boolean} [isRecording] a recording may wait for frames
 * @property {boolean} [followsStall]
 * @property {boolean} [acceptsAudioOnly]
 * @property {() => void} [started] called at the first frame
 *
 * @typedef {{ trouble: Trouble, hasWorked: boolean, hasAudioOnly?: boolean }} Outcome
 */

/** Milliseconds between two looks at the video. */
const WATCH_INTERVAL = 100;

/**
 * @param {string} name
 * @param {(host: TransportHost) => Promise<unknown>} transport plays until it fails with a Trouble
 * @param {Display} display
 * @param {AbortSignal} parent
 * @param {AttemptOptions} options
 * @returns {Promise<Outcome>}
 */
export function runAttempt(name, transport, display, parent, options) {
  const { video } = display;
  const outcome = { trouble: new Trouble(''), hasWorked: false, hasAudioOnly: false };
  if (parent.aborted) return Promise.resolve(outcome);
  const attempt = new AbortController();
  const { signal } = attempt;
  /** @type {StreamFacts} */
  const facts = {};
  return new Promise((done) => {
    // The video is released at once, so that the next attempt can take it.
    const end = (/** @type {unknown} */ error) => {
      if (signal.aborted) return;
      outcome.trouble = Trouble.from(error);
      if (outcome.trouble.kind === 'unplayable' && facts.leftOut?.length) outcome.trouble.codecs = facts.leftOut;
      if (outcome.hasWorked) display.keepFrame();
      attempt.abort();
      display.release();
      done(outcome);
    };
    const report = (/** @type {StreamFacts} */ news) => {
      if (!signal.aborted) display.describe(Object.assign(facts, news));
    };
    const leaveOut = (/** @type {string[]} */ codecs) => {
      facts.leftOut = codecs.map(codecName);
      outcome.hasAudioOnly = facts.leftOut.some(isVideoName);
      if (outcome.hasAudioOnly && !options.acceptsAudioOnly) end(Trouble.of('unplayable'));
      else report({});
    };
    parent.addEventListener('abort', () => end(outcome.trouble), { signal });
    video.addEventListener('error', () => end(Trouble.of('undecodable')), { signal });

    const progress = new FrameProgress(performance.now(), Boolean(options.followsStall));
    const watch = () => {
      display.resume();
      const isPaused = display.isPaused && video.readyState > 0;
      // Browsers suspend a video that is neither seen nor heard.
      if (isPaused || options.isRecording || (document.hidden && video.muted)) progress.excuse(performance.now());
      const verdict = progress.observe(frameCount(video, facts), performance.now());
      if (isPaused || verdict === 'moved') {
        const isFirst = !outcome.hasWorked;
        outcome.hasWorked = true;
        display.showPicture(name);
        if (isFirst) options.started?.();
      } else if (verdict === 'dead') end(Trouble.of('still'));
      else if (verdict === 'stale' && outcome.hasWorked) display.showTrouble(Trouble.of('still'), name);
    };
    every(WATCH_INTERVAL, signal, watch);
    video.addEventListener('loadeddata', watch, { signal });
    const { onMessage } = display;
    const playlistDate = (/** @type {number} */ time) => facts.date?.(time) ?? null;
    const data = onMessage && new TimedData(video, { signal, isRecording: Boolean(options.isRecording), playlistDate }, onMessage);
    display.data = data;
    transport({ video, signal, report, leaveOut, data, keepFrame: () => display.keepFrame() }).then(() => end(Trouble.of('ended')), end);
  });
}

/** @type {(video: HTMLVideoElement, facts: StreamFacts) => number | null} */
function frameCount(video, { frames }) {
  if (video.readyState < 2 || video.paused) return null;
  // A hidden page decodes no video, and Firefox counts no frames of a `MediaStream`.
  const decoded = document.hidden ? 0 : video.getVideoPlaybackQuality().totalVideoFrames;
  return decoded || (frames?.() ?? video.currentTime);
}

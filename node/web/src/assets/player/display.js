// @ts-check
// The player's video and its state: whether it plays, who has paused it, and how old its picture is.

/** @import { WeftMessage, WeftPlayerState } from '../weft-player.js' */
/** @import { StreamFacts } from './attempt.js' */
/** @import { TimedData } from './data.js' */
import { element } from '../common/dom.js';
import { Trouble } from '../common/trouble.js';

/** A pause within this many milliseconds of an input is taken for its result. */
const GESTURE_DURATION = 500;

export class Display {
  video = Object.assign(element('video', '', { part: 'video', playsinline: '' }), { muted: true });
  /** Shows the last frame while the video has none. */
  still = element('canvas', '', { width: '0', 'aria-hidden': 'true' });
  /** @type {WeftPlayerState} */
  state = 'stopped';
  transport = '';
  /** @type {Trouble | null} */
  trouble = null;
  /** @type {StreamFacts} */
  facts = {};
  /** The audio languages. They outlast an attempt, so that their menu stays while another one starts. @type {string[]} */
  languages = [];
  /** Gets each message of timed data, if the page wants them. @type {((message: WeftMessage) => void) | null} */
  onMessage = null;
  /** @type {TimedData | null} */
  data = null;
  /** When the picture last moved, by the wall clock, which also runs while the machine sleeps. @type {number | null} */
  movedAt = null;
  /** Whether the viewer wants no playback. Any other pause is undone. */
  isPaused = false;
  /** The time of the last click or key in the page. */
  inputAt = -Infinity;
  #leftFullScreenAt = -Infinity;
  /** Whether the video plays according to its events. A pause is not undone before its event has been judged. */
  #isStarted = false;

  /** @param {() => void} changed */
  constructor(changed) {
    this.changed = changed;
    const { video } = this;
    video.addEventListener('pause', () => { this.isPaused ||= this.#isViewersPause(); });
    video.addEventListener('play', () => { this.isPaused &&= video.paused; });
    for (const event of ['play', 'pause', 'loadedmetadata']) video.addEventListener(event, () => { this.#isStarted = !video.paused; });
    video.addEventListener('webkitendfullscreen', () => { this.#leftFullScreenAt = performance.now(); });
  }

  #isViewersPause() {
    const { video } = this;
    // The event also fires when the source ends or is replaced, and when an iPhone leaves full screen.
    if (!video.paused || !video.readyState || video.ended || video.error || performance.now() - this.#leftFullScreenAt < 2 * GESTURE_DURATION) return false;
    // A page sees no input from media keys, headphones or a floating window, and only some from the browser's controls.
    if (!video.muted || document.pictureInPictureElement) return true;
    return video.controls ? navigator.userActivation?.isActive ?? true : performance.now() - this.inputAt < GESTURE_DURATION;
  }

  setPaused(/** @type {boolean} */ isPaused) {
    this.isPaused = isPaused;
    if (isPaused) this.video.pause();
    else this.#isStarted = !this.video.paused;
    this.resume();
    this.changed();
  }

  /** Starts the video unless the viewer has paused it. */
  resume() {
    const { video } = this;
    if (this.isPaused || this.#isStarted || !video.paused || !video.readyState || video.ended) return;
    video.play().catch(({ name }) => {
      if (name !== 'NotAllowedError') return;
      // Browsers allow muted playback, except to save power. The viewer must then start it.
      this.isPaused = video.muted;
      video.muted = true;
    });
  }

  keepFrame() {
    const { video, still } = this;
    if (video.readyState < 2 || !video.videoWidth) return;
    Object.assign(still, { width: video.videoWidth, height: video.videoHeight }).getContext('2d')?.drawImage(video, 0, 0);
  }

  /** Takes the source from the video. */
  release() {
    this.video.srcObject = null;
    this.video.removeAttribute('src');
    this.video.load();
    if (!this.trouble) this.show('connecting', null);
  }

  /** Forgets the picture, because that of another path or time would be misleading. */
  clear() {
    this.still.width = 0;
    this.movedAt = null;
    this.facts = {};
    this.languages = [];
  }

  describe(/** @type {StreamFacts} */ facts) {
    this.facts = facts;
    this.languages = facts.languages ?? this.languages;
    this.changed();
  }

  showPicture(/** @type {string} */ transport) {
    if (!this.isPaused || this.movedAt === null) this.movedAt = Date.now();
    if (this.still.width && this.video.readyState >= 2) this.still.width = 0;
    this.show(this.isPaused ? 'paused' : 'playing', null, transport);
  }

  showTrouble(/** @type {Trouble} */ trouble, transport = '') {
    // A planned restart has no message, and the end of a connection tells less than the stall before it.
    if (!trouble.words || (trouble.kind === 'ended' && this.trouble?.kind === 'still')) return;
    const isAway = trouble.kind === 'nobody' && this.movedAt !== null;
    this.show(trouble.needsLogin ? 'refused' : 'waiting', isAway ? Trouble.of('away') : trouble, transport);
  }

  /** @type {(state: WeftPlayerState, trouble: Trouble | null, transport?: string) => void} */
  show(state, trouble, transport = '') {
    if (state === this.state && transport === this.transport && trouble === this.trouble) return;
    Object.assign(this, { state, trouble, transport });
    this.changed();
  }
}

// @ts-check
// `<weft-player>`: plays a path in any page. docs/watch/player.md lists its attributes, properties and events.
//
//     <script src="http://HOST:8888/weft-player.js"></script>
//     <weft-player src="http://HOST:8888/cam" controls></weft-player>

/** @import { TransportHost } from './attempt.js' */
/** @import { PlayerRequest } from './live.js' */
import { element } from '../common/dom.js';
import { decoded, fileBelow, loginHeaders } from '../common/requests.js';
import { keepTrying } from '../common/retry.js';
import { SECOND } from '../common/time.js';
import { Trouble } from '../common/trouble.js';
import { every } from '../common/waiting.js';
import { runAttempt } from './attempt.js';
import { CAMERA_STYLE, CameraButtons } from './camera.js';
import { Display } from './display.js';
import { liveRounds } from './live.js';
import { Overlay, PLAYER_STYLE } from './overlay.js';
import { Rewinder } from './rewind.js';
import { REWIND_STYLE, RewindBar } from './rewind-bar.js';

const DEFAULT_TRANSPORTS = 'webrtc websocket hls mjpeg';

/** A player up to this many device pixels wide takes the small rendition. */
const SMALL_PLAYER_PIXELS = 720;

/** Milliseconds for which a player may be hidden or change its size before that takes effect. */
const SETTLE_DELAY = 500;

/** Milliseconds between two requests to a full node for another rendition. */
const ADMISSION_INTERVAL = 3000;

/** The longest delay in seconds, which is the most that browsers hold WebRTC back. */
const DELAY_MAX = 4;

/** The attributes that are properties too: those with text, and those that are only present or absent. */
const TEXT_ATTRIBUTES = {
  src: 'src', transports: 'transports', smallRendition: 'small-rendition', nodes: 'nodes', delay: 'delay', language: 'language',
  from: 'from',
};
const FLAG_ATTRIBUTES = { controls: 'controls', noAudio: 'no-audio', timedData: 'timed-data', closedCaptions: 'closed-captions' };

/** @typedef {Omit<import('../weft-player.js').WeftPlayerElement, keyof typeof TEXT_ATTRIBUTES | keyof typeof FLAG_ATTRIBUTES>} DeclaredPlayer */

/** @implements {DeclaredPlayer} */
export class WeftPlayer extends HTMLElement {
  static observedAttributes = Object.values({ ...TEXT_ATTRIBUTES, ...FLAG_ATTRIBUTES });

  /** Whether the players of this page may leave the live stream by themselves. */
  static rewinds = true;

  /** Why nothing plays. */
  message = '';

  /** @type {Overlay | null} */
  #parts = null;
  #authorization = '';
  /** The request that is being played, as text. */
  #current = '';
  /** The request for which the node has just had capacity. */
  #admitted = '';
  /** What the picture shows: a path's URL, or `recording`. */
  #subject = '';
  /** @type {((host: TransportHost) => Promise<unknown>) | null} */
  #recording = null;
  #playback = new AbortController();
  #connection = new AbortController();
  #isVisible = false;
  #isBlockedByPolicy = false;
  /** The state that `statechange` has last reported. */
  #reported = 'stopped stopped    false';
  #timer = 0;
  /** @type {CameraButtons | null} */
  #buttons = null;
  /** The camera and the login that the buttons are for, as text. */
  #camera = '';
  #cameraUse = new AbortController();
  /** @type {Rewinder | null} */
  #rewinder = null;
  /** @type {RewindBar | null} */
  #bar = null;
  /** The path and the `from` that those two are for, as text. */
  #rewound = '';
  #rewinderUse = new AbortController();
  #isReplacingRewinder = false;

  /** The parts are made on first use, because a page may create elements only to compare them. */
  get #overlay() { return this.#parts ??= new Overlay(this, new Display(() => this.#draw())); }

  get #display() { return this.#overlay.display; }

  get state() { return this.#display.state; }

  /** @returns {import('../weft-player.js').WeftPlayerCode} */
  get code() { return this.trouble?.code ?? (this.state === 'waiting' || this.state === 'refused' ? 'error' : this.state); }

  get transport() { return this.#display.transport; }

  get video() { return this.#display.video; }

  get paused() { return this.#display.isPaused; }

  get frameDate() { return this.#display.data?.frameDate ?? null; }

  get languages() { return [...this.#display.languages]; }

  get currentDate() { return this.#rewinder?.date ?? null; }

  get earliestDate() { return this.#rewinder?.earliest ?? null; }

  /** For Weft's own pages, as are `facts`, `wantedLanguage`, `playRecording` and the event `draw`. */
  get trouble() {
    const { trouble } = this.#display;
    // A blocked request looks like a failure of the network or the decoder.
    return this.#isBlockedByPolicy && ['silent', 'origin', 'undecodable'].includes(trouble?.kind ?? '') ? Trouble.of('policy') : trouble;
  }

  get facts() { return this.#display.facts; }

  /** The attribute `language`, or else the parameter in `src`. */
  get wantedLanguage() {
    return this.getAttribute('language') || parseSource(this.getAttribute('src') ?? '').searchParams.get('language') || '';
  }

  get #wantsData() { return this.hasAttribute('timed-data') || this.hasAttribute('closed-captions'); }

  /** Whether its page has a timeline, or the view for audio. It then does not rewind by itself. */
  get #hasOwnControls() {
    return this.hasAttribute('data-timeline') || (this.hasAttribute('data-page') && this.facts.hasVideo === false);
  }

  get #playsTimeline() { return this.#recording !== null && !this.#rewinder?.replay.isActive; }

  /** The value of the `Authorization` header, which keeps credentials out of URLs. */
  get authorization() { return this.#authorization; }

  set authorization(value) {
    this.#authorization = value || '';
    this.#schedule(0);
  }

  play() { this.#display.setPaused(false); }

  pause() { this.#display.setPaused(true); }

  seek(/** @type {number | Date} */ date) { this.#rewinder?.seek(Number(date)); }

  goLive() { this.#rewinder?.goLive(); }

  /** Connects again, even after a refusal. */
  reload() {
    this.#current = 'outdated';
    this.#updateButtons(null);
    this.#update();
  }

  /** Plays a transport of the timeline in place of the live stream. Null returns to that. */
  playRecording(/** @type {((host: TransportHost) => Promise<unknown>) | null} */ transport) {
    this.#recording = transport;
    this.toggleAttribute('data-recording', transport !== null);
    this.reload();
  }

  connectedCallback() {
    if (!this.shadowRoot) this.#setUp();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    const settle = () => this.#schedule(this.#current ? SETTLE_DELAY : 0);
    const intersection = new IntersectionObserver((entries) => {
      this.#isVisible = entries[entries.length - 1].isIntersecting;
      settle();
    });
    for (const observer of [intersection, new ResizeObserver(settle)]) {
      observer.observe(this);
      signal.addEventListener('abort', () => observer.disconnect());
    }
    for (const event of ['visibilitychange', 'fullscreenchange']) document.addEventListener(event, settle, { signal });
    for (const event of ['click', 'keydown']) window.addEventListener(event, () => { this.#display.inputAt = performance.now(); }, { signal, capture: true });
    document.addEventListener('securitypolicyviolation', ({ disposition, effectiveDirective, blockedURI }) => {
      const isOwn = effectiveDirective === 'media-src' || (effectiveDirective === 'connect-src' && blockedURI.includes(`//${this.#request()?.source.host}`));
      this.#isBlockedByPolicy ||= isOwn && disposition === 'enforce';
    }, { signal });
    every(SECOND, signal, () => this.#draw());
    this.#schedule(0);
  }

  disconnectedCallback() {
    this.#connection.abort();
    // An element that is only moved is connected again by then.
    this.#schedule(0);
  }

  attributeChangedCallback() {
    this.#schedule(0);
  }

  #setUp() {
    // A property that was set before this script had loaded hides the accessor.
    for (const name of ['authorization', ...Object.keys({ ...TEXT_ATTRIBUTES, ...FLAG_ATTRIBUTES })]) {
      const early = Object.getOwnPropertyDescriptor(this, name);
      if (early && Reflect.deleteProperty(this, name)) Reflect.set(this, name, early.value);
    }
    // React writes an attribute instead.
    this.#authorization ||= this.getAttribute('authorization') ?? '';
    this.removeAttribute('authorization');
    const root = this.attachShadow({ mode: 'open' });
    // The last frame lies on top, because a video with controls is opaque even without a source.
    root.append(element('div', 'frame', {}, this.video, this.#display.still, ...this.#overlay.parts));
    addStyle(root, PLAYER_STYLE + CAMERA_STYLE + REWIND_STYLE);
    this.video.addEventListener('click', () => this.#playsTimeline && this.#display.setPaused(!this.paused));
  }

  #schedule(/** @type {number} */ milliseconds) {
    if (!this.shadowRoot) return;
    clearTimeout(this.#timer);
    this.#timer = window.setTimeout(() => this.#update(), milliseconds);
  }

  /** Starts, restarts or stops playback. */
  #update() {
    if (this.#isReplacingRewinder) return;
    this.#updateRewinder();
    const display = this.#display;
    const recording = this.isConnected ? this.#recording : null;
    const request = !recording && this.#isWatched() ? this.#request() : null;
    this.#drawControls();
    const next = recording ? `recording ${this.wantedLanguage} ${this.#wantsData}` : request ? JSON.stringify(request) : '';
    if (next === this.#current || (request && this.#awaitsAdmission(request, next))) return;
    this.#current = next;
    this.#playback.abort();
    this.#playback = new AbortController();
    const { signal } = this.#playback;
    this.#updateButtons(this.hasAttribute('data-page') ? null : request);

    const subject = this.#playsTimeline ? 'recording' : this.getAttribute('src') ?? '';
    if (this.#subject && subject !== this.#subject) {
      display.clear();
      display.isPaused = false;
    }
    this.#subject = subject;
    display.data = null;
    display.onMessage = this.#wantsData ? (detail) => this.dispatchEvent(new CustomEvent('data', { detail })) : null;
    const attempt = recording ? () => runAttempt('recording', recording, display, signal, { isRecording: true, acceptsAudioOnly: true })
      : request && liveRounds(request, display, signal);
    if (!attempt) return display.show('stopped', null);
    display.show('connecting', request && display.movedAt === null ? Trouble.of('connecting') : null);
    keepTrying(signal, attempt, (trouble) => display.showTrouble(trouble));
  }

  /**
   * Another rendition is a new viewer, which a full node would refuse. So the present one plays on until the node has capacity.
   * @type {(request: PlayerRequest, next: string) => boolean}
   */
  #awaitsAdmission(request, next) {
    const isSwitch = this.state === 'playing' && [this.getAttribute('small-rendition'), ''].some((rendition) => JSON.stringify({ ...request, rendition }) === this.#current);
    if (!isSwitch || this.#admitted === next) return false;
    const signal = AbortSignal.timeout(ADMISSION_INTERVAL);
    fetch(fileBelow(request.source, 'stream.mp4'), { method: 'HEAD', headers: request.headers, signal }).then(({ status }) => status === 503, () => false).then((isFull) => {
      this.#admitted = isFull ? '' : next;
      if (isFull) this.#schedule(ADMISSION_INTERVAL);
      else this.#update();
      this.#admitted = '';
    });
    return true;
  }

  /** The buttons outlast a change of the rendition, so that turning a phone neither closes them nor ends a talk. */
  #updateButtons(/** @type {PlayerRequest | null} */ request) {
    const camera = request ? JSON.stringify([request.source, request.headers]) : '';
    if (camera === this.#camera) return;
    this.#camera = camera;
    this.#cameraUse.abort();
    this.#cameraUse = new AbortController();
    this.#buttons = request && new CameraButtons(request, this.video, this.#cameraUse.signal);
  }

  /** A rewinder outlasts new credentials, so that a page can renew its token while the viewer is behind. */
  #updateRewinder() {
    const request = this.isConnected && WeftPlayer.rewinds ? this.#request() : null;
    const from = this.getAttribute('from') ?? '';
    const rewound = request ? JSON.stringify([request.source.origin, request.source.pathname, from]) : '';
    if (rewound === this.#rewound) return;
    this.#rewound = rewound;
    // Ending a replay updates the player again, which must not start the live stream before the next replay.
    this.#isReplacingRewinder = true;
    this.#rewinderUse.abort();
    this.#isReplacingRewinder = false;
    this.#rewinderUse = new AbortController();
    this.#rewinder = request && new Rewinder(this, () => this.#request() ?? request, this.#rewinderUse.signal);
    this.#bar = this.#rewinder && new RewindBar(this.#rewinder);
    this.#rewinder?.start(from);
  }

  /** Chooses between the browser's controls and the bar. */
  #drawControls() {
    const isReplaying = this.#rewinder?.replay.isActive ?? false;
    const hasBar = this.hasAttribute('controls') && (isReplaying || (!this.#hasOwnControls && this.earliestDate !== null));
    const frame = this.video.parentElement;
    frame?.classList.toggle('rewinding', isReplaying);
    frame?.classList.toggle('has-bar', hasBar);
    const hasNative = this.hasAttribute('controls') && !this.#recording && !hasBar;
    if (this.video.controls !== hasNative) this.video.controls = hasNative;
    const bar = this.#bar;
    if (!hasBar) bar?.root.remove();
    else if (bar) {
      if (!bar.root.parentNode) frame?.append(bar.root);
      bar.draw();
    }
  }

  /** A hidden player stops, unless it is heard, is shown elsewhere, or is a page of its own. */
  #isWatched() {
    const isCovered = document.fullscreenElement && this.getRootNode() === document && !document.fullscreenElement.contains(this);
    const isSeen = (this.#isVisible && !document.hidden && !isCovered) || document.pictureInPictureElement === this;
    const isHeard = !this.video.muted && !this.video.paused;
    return this.isConnected && (isSeen || isHeard || this.hasAttribute('data-page'));
  }

  /** @returns {PlayerRequest | null} */
  #request() {
    const src = this.getAttribute('src');
    if (!src) return null;
    const source = parseSource(src);
    // `fetch` refuses a URL with credentials.
    const { Authorization = this.#authorization } = loginHeaders({ user: decoded(source.username), pass: decoded(source.password) });
    Object.assign(source, { username: '', password: '', hash: '' });
    source.pathname = source.pathname.replace(/\/(whep|index\.m3u8|stream\.\w+)$/, '');
    const isSmall = this.clientWidth * Math.min(window.devicePixelRatio, 2) <= SMALL_PLAYER_PIXELS && !source.searchParams.has('rendition');
    return {
      source,
      headers: { Accept: '*/*; login=form', ...(Authorization && { Authorization }) },
      transports: (this.getAttribute('transports') || DEFAULT_TRANSPORTS).toLowerCase().split(/[\s,]+/).filter(Boolean),
      rendition: (isSmall && this.getAttribute('small-rendition')) || '',
      wantsAudio: !this.hasAttribute('no-audio'),
      language: this.wantedLanguage,
      wantsData: this.#wantsData,
      wantsClosedCaptions: this.hasAttribute('closed-captions'),
      delay: Math.min(Math.max(Number(this.getAttribute('delay')) || 0, 0), DELAY_MAX),
      hasLoginForm: this.hasAttribute('data-page'),
      nodes: this.getAttribute('nodes')?.split(',').filter(Boolean) ?? null,
    };
  }

  #draw() {
    if (!this.#hasOwnControls || this.#rewinder?.replay.isActive) this.#rewinder?.observe();
    this.#drawControls();
    this.message = this.#overlay.draw(this.trouble, this.#recording !== null);
    this.#overlay.languageMenu.draw(this.languages, this.wantedLanguage);
    const buttons = this.#buttons;
    if (!this.hasAttribute('controls')) buttons?.root.remove();
    else if (buttons && !buttons.signal.aborted && this.state === 'playing') {
      if (!buttons.root.parentNode) this.video.parentNode?.append(buttons.root);
      buttons.load();
    }
    this.dispatchEvent(new Event('draw'));
    const state = `${this.state} ${this.code} ${this.transport} ${this.message} ${this.languages} ${this.earliestDate !== null}`;
    if (state === this.#reported) return;
    this.#reported = state;
    this.dispatchEvent(new Event('statechange'));
  }
}

/** An invalid URL is reported like one of another protocol. */
function parseSource(/** @type {string} */ src) {
  try {
    return new URL(src, document.baseURI);
  } catch {
    return new URL('invalid:');
  }
}

/** Unlike a `<style>`, an adopted sheet needs no permission from the page's Content-Security-Policy. Safari has them since 16.4. */
function addStyle(/** @type {ShadowRoot} */ root, /** @type {string} */ text) {
  if (!root.adoptedStyleSheets) return root.append(element('style', '', {}, text));
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(text);
  root.adoptedStyleSheets = [sheet];
}

/** Defines the element, unless another script has. */
export function definePlayer() {
  if (customElements.get('weft-player')) return;
  for (const [property, name] of Object.entries({ ...TEXT_ATTRIBUTES, ...FLAG_ATTRIBUTES })) {
    const isFlag = property in FLAG_ATTRIBUTES;
    Object.defineProperty(WeftPlayer.prototype, property, {
      get() { return isFlag ? this.hasAttribute(name) : this.getAttribute(name) ?? ''; },
      set(value) {
        // Frameworks pass an attribute without a value as an empty string.
        if (value || value === '') this.setAttribute(name, isFlag ? '' : value);
        else this.removeAttribute(name);
      },
    });
  }
  window.WeftPlayer = WeftPlayer;
  customElements.define('weft-player', WeftPlayer);
}
